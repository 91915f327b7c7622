/** A generic table. Each column defines how to render its cell for a given row. */

import type { ComponentChild, ComponentChildren, JSX } from 'preact';

export interface Column<Row> {
  readonly title: ComponentChild;
  /** CSS classes: `n` for numbers, `wide` to hide the column on narrow screens, `grow` to fill the remaining width. */
  readonly kind?: string;
  /** Whether the column's cells are row headers. */
  readonly isName?: boolean;
  readonly cell: (row: Row) => ComponentChildren;
}

interface TableProps<Row> {
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string;
  /** The key of the highlighted row. */
  readonly chosen?: string;
}

export function Table<Row>({ columns, rows, keyOf, chosen }: TableProps<Row>): JSX.Element {
  return (
    <table>
      <thead>
        <tr>
          {columns.map(({ title, kind }, at) => (
            <th key={at} scope="col" class={kind}>
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={keyOf(row)} class={keyOf(row) === chosen ? 'chosen' : ''}>
            {columns.map(({ kind, isName = false, cell }, at) => {
              const Cell = isName ? 'th' : 'td';
              return (
                <Cell key={at} class={kind} {...(isName && { scope: 'row' })}>
                  {cell(row)}
                </Cell>
              );
            })}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
