import { createHash } from 'node:crypto';

/** SQLSTATE: the server has no prepared statement of this name. Nothing has been committed. */
const NO_SUCH_STATEMENT = '26000';

/** A parameter as Postgres gets it: in its text format, or as bytes in its binary format. */
export type Parameter = string | Buffer | null;

/** A `SELECT` whose first column is `text`, and its parameters. */
interface Statement {
  readonly text: string;
  readonly values: readonly Parameter[];
}

/** One execution of a statement. */
interface Step extends Statement {
  /** Empty for the unnamed statement. */
  readonly name: string;
  readonly isPrepared: boolean;
}

interface Answer {
  readonly answer: string | null | undefined;
}

const BACKEND_PID: Statement = { text: 'SELECT pg_backend_pid()', values: [] };

/** The class `Client` of `pg`. */
interface Client {
  query(text: string, values?: unknown[]): Promise<{ rows: unknown[] }>;
  query(submittable: { submit(wire: never): void }): unknown;
  readonly processID?: number;
}

/** The class `Connection` of `pg`. */
interface Wire {
  readonly stream: { cork?(): void; uncork?(): void };
  close(message: { type: 'S'; name: string }): void;
  parse(message: { name: string; text: string }): void;
  bind(message: { statement: string; values: readonly Parameter[] }): void;
  execute(message: object): void;
  sync(): void;
}

/**
 * Sends frequent statements by name, so that Postgres parses and plans them once for each connection.
 *
 * A pooler may run each statement on a different backend, which doesn't know the name. We can detect a pooler because it
 * reports a made-up process ID at login: a connection's first statement also selects the real ID, and we only use names if they
 * match.
 */
export class NamedStatements {
  /** The statements that each connection has prepared. `null` if it must not use names. */
  readonly #prepared = new WeakMap<Client, Set<string> | null>();
  readonly #names = new Map<string, string>();
  /** Whether the connection that was probed last leads straight to Postgres. False before the first probe. */
  isDirect = false;

  /** @param text one of a few `SELECT`s, with a single `text` column named `answer` */
  async query(client: Client, text: string, values: Parameter[]): Promise<{ rows: unknown[] }> {
    const prepared = this.#prepared.get(client);
    if (prepared === undefined) return this.#probe(client, text, values);
    if (prepared === null) return client.query(text, values);
    return this.pipeline(client, [{ text, values }]);
  }

  /**
   * Runs statements in one round trip and one transaction. The client must pass {@link hasWire}.
   *
   * @returns the first column of all their rows, as `answer`
   */
  async pipeline(client: Client, statements: readonly Statement[]): Promise<{ rows: unknown[] }> {
    const prepared = this.#prepared.get(client);
    const all = prepared === undefined ? [BACKEND_PID, ...statements] : statements;
    const call = new NamedCall(
      all.map(({ text, values }, at) => ({
        text,
        values,
        name: prepared ? this.#nameOf(text) : '',
        // Even without a name, the previous statement can run again.
        isPrepared: prepared?.has(text) === true || all[at - 1]?.text === text,
      })),
    );
    try {
      client.query(call);
      const rows = await call.rows;
      if (prepared === undefined) this.#classify(client, Number(rows.shift()?.answer));
      else for (const { text } of statements) prepared?.add(text);
      return { rows };
    } catch (error) {
      if (!prepared || Object(error).code !== NO_SUCH_STATEMENT) throw error;
      this.#prepared.set(client, null);
      return this.pipeline(client, statements);
    }
  }

  async #probe(client: Client, text: string, values: Parameter[]): Promise<{ rows: unknown[] }> {
    const response = await client.query(
      text.replace('SELECT', 'SELECT pg_backend_pid() AS backend,'),
      values,
    );
    const [row] = response.rows as { backend: unknown }[];
    if (row !== undefined) this.#classify(client, row.backend);
    return response;
  }

  #classify(client: Client, backendPid: unknown): void {
    this.isDirect = backendPid === client.processID;
    this.#prepared.set(client, this.isDirect && hasWire(client) ? new Set() : null);
  }

  /** The name is a hash of the SQL, so that names can't clash even if programs do share a backend. */
  #nameOf(text: string): string {
    let name = this.#names.get(text);
    if (name === undefined) {
      name = `pawl_${createHash('sha256').update(text).digest('hex').slice(0, 16)}`;
      this.#names.set(text, name);
    }
    return name;
  }
}

/**
 * Whether we can send protocol messages directly. `pg-native` doesn't expose them, and `pg` before 8.2 reuses one buffer, so
 * its messages can't be sent together.
 */
export function hasWire(client: object): boolean {
  const { connection } = client as { connection?: object };
  return connection !== undefined && !('writer' in connection);
}

/** A `pg` "submittable", like a cursor. It skips the Describe message, which saves a quarter of the driver's time. */
class NamedCall {
  readonly rows: Promise<Answer[]>;
  /** Public for tracers. Without a name, OpenTelemetry would replace this object with a plain copy to add an SQL comment. */
  readonly name: string;
  readonly text: string;
  /** The driver wraps this for its `query_timeout`. */
  callback!: (error: unknown, response?: { rows: unknown[] }) => void;
  readonly #steps: readonly Step[];
  readonly #rows: Answer[] = [];

  constructor(steps: readonly Step[]) {
    const { name, text } = steps.at(-1) as Step;
    this.name = name || 'pawl';
    this.text = text;
    this.#steps = steps;
    this.rows = new Promise((resolve, reject) => {
      this.callback = (error) => (error ? reject(error) : resolve(this.#rows));
    });
  }

  submit(wire: Wire): void {
    wire.stream.cork?.();
    for (const { name, text, values, isPrepared } of this.#steps) {
      // An earlier call may have failed after the statement was prepared.
      if (!isPrepared && name !== '') wire.close({ type: 'S', name });
      if (!isPrepared) wire.parse({ name, text });
      wire.bind({ statement: name, values });
      wire.execute({});
    }
    wire.sync();
    wire.stream.uncork?.();
  }

  handleDataRow({ fields }: { fields: readonly (string | null)[] }): void {
    this.#rows.push({ answer: fields[0] });
  }

  handleCommandComplete(): void {}

  handleError(error: unknown): void {
    this.callback(error);
  }

  /** Only now has the transaction committed. */
  handleReadyForQuery(): void {
    this.callback(null, { rows: this.#rows });
  }
}
