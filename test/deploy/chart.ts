/** Renders the Helm chart with the real `helm`, and parses the parts of its manifests that tests inspect. */

import { execFileSync } from 'node:child_process';
import { join } from 'node:path';

import { parseAllDocuments } from 'yaml';
import * as z from 'zod';

export const chartFolder = join(import.meta.dirname, '../../deploy/helm/mini-dynamo');

/** Helm arguments that enable every optional feature of the chart. */
export const allFeatureArgs = [
  'tls.secretName=certificates,users.secretName=logins,replicas=5,qualifiedAddresses=true,zoneSpread=DoNotSchedule',
  'serviceMonitor.enabled=true,serviceMonitor.labels.release=prometheus,storage.className=fast,backup.className=cheap',
  'networkPolicy.enabled=true,networkPolicy.clients[0].podSelector.matchLabels.app=shop',
  'imagePullSecrets[0].name=registry,nodeSelector.disk=ssd,tolerations[0].operator=Exists,sentinel.enabled=true',
].flatMap((values) => ['--set', values]);

const named = z.object({ name: z.string() });
const command = z.array(z.string());
const podSchema = z.object({
  securityContext: z.object({ runAsUser: z.int(), runAsGroup: z.int(), fsGroup: z.int() }),
  containers: z.tuple([
    z.looseObject({
      command: command.optional(),
      args: command,
      env: z.array(
        named.extend({
          value: z.string().optional(),
          valueFrom: z.object({ secretKeyRef: named.extend({ key: z.string() }).optional() }).optional(),
        }),
      ),
      resources: z.looseObject({ requests: z.unknown().optional() }),
      volumeMounts: z.array(named.extend({ mountPath: z.string() })),
      readinessProbe: z
        .object({ httpGet: z.object({ path: z.string(), scheme: z.string().default('HTTP') }) })
        .optional(),
      lifecycle: z.object({ preStop: z.object({ exec: z.object({ command }) }) }).optional(),
    }),
  ]),
  volumes: z.array(
    named.extend({
      emptyDir: z.object({}).optional(),
      configMap: named.optional(),
      secret: z
        .object({
          secretName: z.string(),
          defaultMode: z.int().default(0o644),
          items: z.array(z.object({ key: z.string(), path: z.string() })).optional(),
        })
        .optional(),
    }),
  ),
});

const template = z.object({ template: z.object({ metadata: z.unknown(), spec: podSchema }) });
const schemas = {
  ConfigMap: z.object({ data: z.record(z.string(), z.string()) }),
  StatefulSet: z.object({ spec: template.extend({ replicas: z.int() }) }),
  CronJob: z.object({ spec: z.object({ jobTemplate: z.object({ spec: template }) }) }),
};
type Manifest<Kind extends keyof typeof schemas> = z.infer<(typeof schemas)[Kind]>;
const manifestSchema = z.looseObject({ apiVersion: z.string(), kind: z.string(), metadata: named.loose() });

/** Like `renderExactly`, for a trusted network, so that the options need not set users and TLS. */
export function render(options: readonly string[] = [], release = 'mini-dynamo'): string {
  return renderExactly(['--set', 'trustedNetwork=true', ...options], release);
}

/** Returns the output of `helm template`. If Helm fails, throws an error with its message. */
export function renderExactly(options: readonly string[], release = 'mini-dynamo'): string {
  return execFileSync('helm', ['template', release, chartFolder, ...options], {
    encoding: 'utf8',
    stdio: 'pipe',
  });
}

export function parseManifests(yaml: string): readonly z.infer<typeof manifestSchema>[] {
  return parseAllDocuments(yaml).map((document) => manifestSchema.parse(document.toJS()));
}

export function findManifest<Kind extends keyof typeof schemas>(yaml: string, kind: Kind): Manifest<Kind> {
  return schemas[kind].parse(
    parseManifests(yaml).find((manifest) => manifest.kind === kind),
  ) as Manifest<Kind>;
}
