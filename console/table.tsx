/** A generic table. Each column defines how to render its cell for a given row. */

import type { ComponentChild, ComponentChildren, JSX } from 'preact';

export interface Column<Row> {
  readonly title: ComponentChild;
  /** CSS classes: `n` for numbers, `wide` to hide the column on narrow screens, `grow` to fill the remaining width. */
  readonly className?: string;
  /** Whether the column's cells are row headers. */
  readonly isRowHeader?: boolean;
  readonly cell: (row: Row) => ComponentChildren;
}

interface TableProps<Row> {
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string;
  /** The key of the highlighted row. */
  readonly selected?: string;
}

export function Table<Row>({ columns, rows, keyOf, selected }: TableProps<Row>): JSX.Element {
  return (
    <table>
      <thead>
        <tr>
          {columns.map(({ title, className }, at) => (
            <th key={at} scope="col" class={className}>
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={keyOf(row)} class={keyOf(row) === selected ? 'chosen' : ''}>
            {columns.map(({ className, isRowHeader = false, cell }, at) => {
              const Cell = isRowHeader ? 'th' : 'td';
              return (
                <Cell key={at} class={className} {...(isRowHeader && { scope: 'row' })}>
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
