/** Warnings about calls that do what they say, but probably not what the programmer meant. Each warning is printed once per process. */

const printed = new Set<string>();

/** `topic` identifies the warning. It must come from a small set, because all topics stay in memory. */
export function warnOnce(topic: string, advice: string): void {
  if (printed.has(topic)) return;
  printed.add(topic);
  console.warn(`mini-dynamo: ${topic}: ${advice}`);
}

/** For tests, which share a process. */
export function forgetWarnings(): void {
  printed.clear();
}
