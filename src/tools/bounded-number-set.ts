/** A set of at most `max` numbers. When it is full, it evicts the least recently added number. */
export class BoundedNumberSet {
  readonly #max: number;
  readonly #numbers = new Set<number>();

  constructor(max: number) {
    this.#max = max;
  }

  add(number: number): void {
    this.#numbers.delete(number);
    this.#numbers.add(number);
    const [first] = this.#numbers;
    if (this.#numbers.size > this.#max && first !== undefined) this.#numbers.delete(first);
  }

  has(number: number): boolean {
    return this.#numbers.has(number);
  }

  delete(number: number): void {
    this.#numbers.delete(number);
  }
}
