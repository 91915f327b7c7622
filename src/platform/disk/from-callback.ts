/** Promise wrappers for the callback API of `node:fs`. With concurrent reads, that API uses up to 40% less CPU than `FileHandle`. */

/** Promisifies a call whose callback receives a result. */
export function fromCallback<Result>(
  call: (done: (error: Error | null, result: Result) => void) => void,
): Promise<Result> {
  return new Promise((resolve, reject) => {
    call((error, result) => {
      if (error === null) resolve(result);
      else reject(error);
    });
  });
}

/** Promisifies a call whose callback receives no result. */
export function fromVoidCallback(call: (done: (error: Error | null) => void) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    call((error) => {
      if (error === null) resolve();
      else reject(error);
    });
  });
}
