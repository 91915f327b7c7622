/** Formats a duration as `3d 4h`, `4h 5m`, `5m 6s` or `6s`. */
export function formatDuration(durationMs: number): string {
  const seconds = Math.max(0, Math.floor(durationMs / 1000));
  const parts: readonly (readonly [number, string])[] = [
    [Math.floor(seconds / 86_400), 'd'],
    [Math.floor(seconds / 3600) % 24, 'h'],
    [Math.floor(seconds / 60) % 60, 'm'],
    [seconds % 60, 's'],
  ];
  const first = parts.findIndex(([amount]) => amount > 0);
  if (first === -1) return '0s';
  return parts
    .slice(first, first + 2)
    .map(([amount, unit]) => `${amount}${unit}`)
    .join(' ');
}

/** Formats a duration in its largest unit, rounded down: `300 ms`, `3 s`, `12 min`, `4 h`, `9 d`. */
export function formatRoughDuration(ms: number): string {
  const units = [
    { name: 'd', ms: 86_400_000 },
    { name: 'h', ms: 3_600_000 },
    { name: 'min', ms: 60_000 },
    { name: 's', ms: 1_000 },
  ];
  const unit = units.find((candidate) => ms >= candidate.ms) ?? { name: 'ms', ms: 1 };
  return `${Math.floor(ms / unit.ms)} ${unit.name}`;
}

/** Formats a timeout, such as `2 s` or `2500 ms`. Milliseconds are kept, because a timeout is often what remains of a longer one. */
export function formatTimeout(ms: number): string {
  const roundedMs = Math.round(ms);
  return roundedMs >= 1_000 && roundedMs % 1_000 === 0 ? `${roundedMs / 1_000} s` : `${roundedMs} ms`;
}
