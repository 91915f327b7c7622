/**
 * A client for etcd's v3 API through its JSON gateway. Compared with gRPC, the gateway adds a hop, and JSON costs both sides more CPU. It
 * is used because a plain HTTP client has no alternative, and the report notes the overhead.
 *
 * Reads are linearizable, which is etcd's default. A write-back (the write of a read-modify-write) is a transaction that is conditional on
 * the revision that was read. A scan follows YCSB's definition: it returns keys in order, with their values.
 */

import { ResponseParser, type HttpResponse } from './response-parser.ts';
import type { Reply, Dialog, DialogOptions, Step } from './dialog.ts';
import { keyText } from './payload.ts';

/** The `range_end` that means "no upper bound": a single zero byte, in base64. */
const endOfKeys = 'AA==';

export class EtcdDialog implements Dialog {
  readonly #options: DialogOptions;
  readonly #parser: ResponseParser;
  readonly #owed: Step[] = [];
  readonly #host: string;

  constructor(options: DialogOptions) {
    this.#options = options;
    this.#host = `Host: ${options.url.host}\r\n`;
    this.#parser = new ResponseParser((status, response) => this.#answer(status, response), {
      keepBodies: true,
    });
  }

  ask(step: Step): string {
    this.#owed.push(step);
    const key = `"key":"${btoa(keyText(step.key))}"`;
    switch (step.kind) {
      case 'read':
        return this.#post('range', `{${key}}`);
      case 'scan':
        return this.#post('range', `{${key},"range_end":"${endOfKeys}","limit":${step.length}}`);
      case 'count':
        throw new Error('etcd has no counters');
      case 'write':
        return this.#post('put', `{${key},${this.#value(step.salt)}}`);
      case 'write-back': {
        const revision = step.version ?? '0';
        const compare = `{${key},"target":"MOD","result":"EQUAL","mod_revision":"${revision}"}`;
        const put = `{"request_put":{${key},${this.#value(step.salt)}}}`;
        return this.#post('txn', `{"compare":[${compare}],"success":[${put}]}`);
      }
    }
  }

  feed(bytes: Buffer): void {
    this.#parser.feed(bytes);
  }

  #value(salt: number): string {
    return `"value":"${this.#options.payload.encodedValue(salt)}"`;
  }

  #post(method: string, json: string): string {
    return `POST /v3/kv/${method} HTTP/1.1\r\n${this.#host}Content-Length: ${json.length}\r\n\r\n${json}`;
  }

  #answer(status: number, { body }: HttpResponse): void {
    const step = this.#owed.shift();
    if (step === undefined) throw new Error('a response that nobody asked for');
    this.#options.onAnswer(status === 200 ? this.#understood(step, body) : { problem: `status ${status}` });
  }

  /** Extracts only the fields that are needed, because parsing the whole JSON body would slow down the load generator. */
  #understood(step: Step, body: string): Reply {
    if (step.kind === 'write') return {};
    if (step.kind === 'write-back') return body.includes('"succeeded":true') ? {} : { isConflict: true };
    if (step.kind === 'scan') return { entries: body.split('"create_revision"').length - 1 };
    const version = /"mod_revision":"(\d+)"/.exec(body)?.[1];
    if (version === undefined) return { problem: 'not found' };
    const start = body.indexOf('"value":"');
    // An empty value is left out of the JSON.
    const encoded = start < 0 ? '' : body.slice(start + 9, body.indexOf('"', start + 9));
    const { payload, keepValues } = this.#options;
    const bytes = Buffer.byteLength(encoded, 'base64');
    if (bytes !== payload.valueBytes) return { problem: `a value of ${bytes} bytes` };
    return keepValues ? { version, value: atob(encoded) } : { version };
  }
}
