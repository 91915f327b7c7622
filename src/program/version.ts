import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export function packageVersion(): string {
  const content: unknown = JSON.parse(
    readFileSync(join(import.meta.dirname, '..', '..', 'package.json'), 'utf8'),
  );
  if (typeof content === 'object' && content !== null && 'version' in content) return String(content.version);
  return 'unknown';
}
