/** A generic table. Each column defines how to render its cell for a given row. */

import { Fragment, type ComponentChild, type ComponentChildren, type JSX } from 'preact';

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
  /** Renders what is shown below a row, across all columns; undefined if the row is closed. */
  readonly details?: (row: Row) => JSX.Element | undefined;
}

export function Table<Row>({ columns, rows, keyOf, selected, details }: TableProps<Row>): JSX.Element {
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
          <Fragment key={keyOf(row)}>
            <tr class={keyOf(row) === selected ? 'chosen' : ''}>
              {columns.map(({ className, isRowHeader = false, cell }, at) => {
                const Cell = isRowHeader ? 'th' : 'td';
                return (
                  <Cell key={at} class={className} {...(isRowHeader && { scope: 'row' })}>
                    {cell(row)}
                  </Cell>
                );
              })}
            </tr>
            <DetailsRow span={columns.length} content={details?.(row)} />
          </Fragment>
        ))}
      </tbody>
    </table>
  );
}

function DetailsRow({
  span,
  content,
}: {
  readonly span: number;
  readonly content: JSX.Element | undefined;
}): JSX.Element | null {
  if (content === undefined) return null;
  return (
    <tr class="opened">
      <td colSpan={span}>{content}</td>
    </tr>
  );
}
