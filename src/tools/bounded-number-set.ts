/** A set of at most `max` numbers. When it is full, it evicts the least recently added number. */
export class BoundedNumberSet {
  readonly #sizeMax: number;
  readonly #numbers = new Set<number>();

  constructor(max: number) {
    this.#sizeMax = max;
  }

  add(number: number): void {
    this.#numbers.delete(number);
    this.#numbers.add(number);
    const [oldest] = this.#numbers;
    if (this.#numbers.size > this.#sizeMax && oldest !== undefined) this.#numbers.delete(oldest);
  }

  has(number: number): boolean {
    return this.#numbers.has(number);
  }

  delete(number: number): void {
    this.#numbers.delete(number);
  }
}
