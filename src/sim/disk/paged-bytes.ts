/**
 * A growable byte array in pages: the content of a simulated file.
 *
 * An append touches one page and never copies the file. A hole reads as zeros, as on a real file system.
 * `read` and `write` copy, so no caller ever holds a view into a page.
 */

const pageBytes = 4096;

export class PagedBytes {
  #pages: Uint8Array[] = [];
  #length = 0;

  get length(): number {
    return this.#length;
  }

  /** Copies bytes from `position` into `target`; returns the number of bytes copied. */
  read(target: Uint8Array, position: number): number {
    const end = Math.min(position + target.length, this.#length);
    let cursor = position;
    while (cursor < end) {
      const offset = cursor % pageBytes;
      const count = Math.min(pageBytes - offset, end - cursor);
      const page = this.#pages[(cursor - offset) / pageBytes];
      if (page === undefined) target.fill(0, cursor - position, cursor - position + count);
      else target.set(page.subarray(offset, offset + count), cursor - position);
      cursor += count;
    }
    return Math.max(0, end - position);
  }

  /** Copies `bytes` to `position`, growing as needed. */
  write(bytes: Uint8Array, position: number): void {
    let bytesWritten = 0;
    while (bytesWritten < bytes.length) {
      const offset = (position + bytesWritten) % pageBytes;
      const index = (position + bytesWritten - offset) / pageBytes;
      const count = Math.min(pageBytes - offset, bytes.length - bytesWritten);
      this.#getOrCreatePage(index).set(bytes.subarray(bytesWritten, bytesWritten + count), offset);
      bytesWritten += count;
    }
    this.#length = Math.max(this.#length, position + bytes.length);
  }

  /** Truncates, or extends with zeros. */
  truncate(length: number): void {
    if (length < this.#length) {
      const offset = length % pageBytes;
      const index = (length - offset) / pageBytes;
      this.#pages[index]?.fill(0, offset);
      this.#pages.length = Math.min(this.#pages.length, offset === 0 ? index : index + 1);
    }
    this.#length = length;
  }

  /** Returns a copy of the whole content. */
  toBytes(): Uint8Array {
    const bytes = new Uint8Array(this.#length);
    this.read(bytes, 0);
    return bytes;
  }

  /** Replaces the content with a copy of `other`. */
  copyFrom(other: PagedBytes): void {
    this.#length = other.#length;
    this.#pages = other.#pages.map((page) => page.slice());
  }

  #getOrCreatePage(index: number): Uint8Array {
    let page = this.#pages[index];
    if (page === undefined) {
      // Fills a gap with empty pages, because `map` would skip holes in the array.
      while (this.#pages.length < index) this.#pages.push(new Uint8Array(pageBytes));
      page = new Uint8Array(pageBytes);
      this.#pages[index] = page;
    }
    return page;
  }
}
