/** Parses the alert rules and the Grafana dashboard in `deploy/`, and extracts their queries. */

import { readFileSync } from 'node:fs';
import { parse } from 'yaml';
import * as z from 'zod';

function read(name: string): string {
  return readFileSync(new URL(`../../deploy/${name}`, import.meta.url), 'utf8');
}

const rulesSchema = z.strictObject({
  groups: z.array(
    z.strictObject({
      name: z.string(),
      rules: z.array(
        z.strictObject({
          alert: z.string().regex(/^MiniDynamo[A-Za-z]+$/),
          expr: z.string(),
          for: z.string().regex(/^\d+[mh]$/),
          labels: z.strictObject({ severity: z.enum(['warning', 'critical']) }),
          annotations: z.strictObject({
            summary: z.string(),
            impact: z.string(),
            remedy: z.string(),
            help: z.string(),
          }),
        }),
      ),
    }),
  ),
});
const dashboardSchema = z.object({
  panels: z.array(z.object({ targets: z.array(z.object({ expr: z.string() })) })),
});

/** Returns the alert rules. Throws if the file is not valid YAML, or if a rule has an unknown field. */
export function alertRules(): z.infer<typeof rulesSchema>['groups'][number]['rules'] {
  return rulesSchema.parse(parse(read('alerts.yml'))).groups.flatMap(({ rules }) => rules);
}

/** The queries of all alerts and panels. */
export function deployedQueries(): readonly string[] {
  const { panels } = dashboardSchema.parse(JSON.parse(read('grafana-dashboard.json')));
  return [...alertRules(), ...panels.flatMap(({ targets }) => targets)].map(({ expr }) => expr);
}
