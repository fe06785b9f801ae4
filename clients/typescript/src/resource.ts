/** One declaration of a kind of row, from which its checks and plans come. Both are strict. */

import type { IncomingMessage } from "node:http";

import type { Client } from "./client.js";
import { encoded, type FieldType, type ItemType, parsed, READERS, readField } from "./facts.js";
import { fill, templateProblem } from "./template.js";
import type {
  Allow,
  Check,
  ColumnType,
  Consistency,
  Facts,
  PlanRequest,
  Question,
  Relation,
  Subject,
  Value,
} from "./types.js";

const BATCH_CHECKS_MAX = 1000;
/** Half of a node's limit, which leaves room for the subject and the consistency tokens. */
const BATCH_BYTES_MAX = 512 << 10;
/** A node takes 5,000 values in a check. The rest is for the caller's own context. */
const ROW_VALUES_MAX = 4800;
const VARIABLE_TYPES = ["text", "char", "enum", "integer", "uuid"] as const;

export interface Column<Type = FieldType> {
  type: Type;
  /** The name in SQL, such as `notes.id`. */
  column: string;
  /** The row's property. The default is the last part of `column`. */
  field?: string;
}

/** A list in another table. */
export interface RelatedList {
  relation: Omit<Relation, "type"> & { type?: ItemType };
  /** The row's property with the values, as an array or as its JSON text. */
  field: string;
  /**
   * For a parent: the row's foreign key, and the key of the loaded parent. The values are unknown
   * if the two differ. `field` then has an array or one value, and JSON text is unknown. Each can
   * be a path: `project.id`.
   */
  keys?: readonly [string, string];
}

export interface Declaration<Row> {
  /** A row's ARN, with `{name}` for each variable. */
  arn: string;
  variables: Record<string, Column<(typeof VARIABLE_TYPES)[number]>>;
  /** The source of each condition key. */
  attributes?: Record<string, Column | RelatedList>;
  /** The resource keys that no row has. A final `*` covers a prefix. All others are unknown. */
  absent?: readonly string[];
  /** Finds the row for the variables of a route's path, before Writ has verified the client. */
  load?(
    path: Record<string, string>,
    request: IncomingMessage,
  ): Row | null | undefined | PromiseLike<Row | null | undefined>;
}

/** A subject with the keys of its connection, such as the middleware's `request.writ`. */
export interface Caller {
  subject: Subject;
  context?: Facts;
}

/** The steps of a write. All of them must use one open transaction, which the caller commits. */
export interface Write<Row, Key = void> {
  /** Inserts or updates the row. For a creation, `read` gets the result, such as the new id. */
  write: () => Key | PromiseLike<Key>;
  /** Selects the row with the values of its relations. For an update, it should lock the row. */
  read: (key: Key) => Row | null | undefined | PromiseLike<Row | null | undefined>;
  /** Rolls the transaction back. It runs after a deny or an error. */
  rollback: () => unknown;
}

/** A field that a row lacks, or that has another type than the declared one, is unknown. */
export class Resource<Row extends object = object> {
  readonly #fields: ReturnType<typeof planFields>;

  constructor(readonly declaration: Readonly<Declaration<Row>>) {
    const problem = findProblem(declaration);
    if (problem) throw new TypeError(`resource ${declaration.arn}: ${problem}`);
    this.#fields = planFields(declaration);
  }

  /** Throws a `TypeError` if a variable is unreadable, because an ARN cannot be unknown. */
  arn(row: Row): string {
    const { arn, variables } = this.declaration;
    return fill(arn, (name) => {
      const values = variables[name] && read(variables[name], row);
      if (!values) throw new TypeError(`resource ${arn}: the row has no readable \`${name}\``);
      return values.join("");
    });
  }

  /** Returns the argument for `Client.check` or `Client.require`. */
  toCheck({ subject, context }: Caller, action: string, row: Row): Check {
    return { ...subject, ...this.#describe(row, context), action };
  }

  /** Writes a new row, and decides on it as the database stored it. A deny is `null`. */
  async checkCreate<Key>(
    client: Client,
    caller: Caller,
    action: string,
    steps: Write<Row, Key>,
    options: Consistency = {},
  ): Promise<Allow | null> {
    return orRollBack(steps, async () => {
      const row = await steps.read(await steps.write());
      return client.check({ ...this.toCheck(caller, action, found(row)), ...options });
    });
  }

  /** Decides on the stored row, writes it, and decides on it again. A deny is `null`. */
  async checkUpdate(
    client: Client,
    caller: Caller,
    action: string,
    steps: Omit<Write<Row>, "write"> & Pick<Write<Row, unknown>, "write">,
    options: Consistency = {},
  ): Promise<Allow | null> {
    const check = async () =>
      client.check({ ...this.toCheck(caller, action, found(await steps.read())), ...options });
    return orRollBack(steps, async () => {
      if (!(await check())) return null;
      await steps.write();
      return check();
    });
  }

  /** Returns the argument for `Client.plan`. */
  toPlan(caller: Caller, action: string, dialect?: PlanRequest["dialect"]): PlanRequest {
    const { arn: resource, absent } = this.declaration;
    const { subject, context } = caller;
    const keys = { ...this.#fields, context, absent, strict: true };
    return { ...subject, ...keys, action, resource, dialect };
  }

  /** Returns the allowed actions of each row, for any number of rows. */
  async allowedActions<Action extends string>(
    client: Client,
    { subject, context }: Caller,
    actions: readonly Action[],
    rows: readonly Row[],
    options: Consistency = {},
  ): Promise<Set<Action>[]> {
    const checks = rows
      .map((row) => this.#describe(row, context))
      .flatMap((row) => actions.map((action) => ({ ...row, action, verdict_only: true })));
    const allows: unknown[] = [];
    for (const batch of batches(checks)) {
      allows.push(...(await client.batchFor(subject, batch, options)));
    }
    return rows.map((_, at) => new Set(actions.filter((_, i) => allows[at * actions.length + i])));
  }

  #describe(row: Row, shared: Facts | undefined): Omit<Question, "action"> {
    const [resource, context] = [this.arn(row), { ...shared }];
    const sources = Object.entries(this.declaration.attributes ?? {});
    const keys = sources.map(([key, source]) => [key, read(source, row)] as const);
    keys.sort(([, one], [, other]) => (one?.length ?? 0) - (other?.length ?? 0));
    let count = 0;
    for (const [key, values] of keys) {
      count += values?.length ?? 0;
      context[key] = count <= ROW_VALUES_MAX ? values : undefined;
    }
    return { resource, context, absent: this.declaration.absent, strict: true };
  }
}

async function orRollBack(
  steps: Record<keyof Write<unknown>, (key: never) => unknown> & { rollback: () => unknown },
  decide: () => Promise<Allow | null>,
): Promise<Allow | null> {
  if ([steps.write, steps.read, steps.rollback].some((step) => typeof step !== "function")) {
    throw new TypeError(
      "the check of a write needs the row as the database stored it: " +
        "pass `{ write, read, rollback }` of one transaction in place of rows",
    );
  }
  let allow: Allow | null = null;
  try {
    allow = await decide();
    return allow;
  } finally {
    if (!allow) await steps.rollback();
  }
}

function found<Row>(row: Row | null | undefined): Row {
  if (!row) throw new TypeError("`read` found no row: it must use the transaction of the write");
  return row;
}

function findProblem(declaration: Declaration<unknown>): string | undefined {
  const { arn, variables, attributes = {} } = declaration;
  for (const [name, { type }] of Object.entries(variables)) {
    if (!arn.includes(`{${name}}`)) return `the ARN lacks the variable \`${name}\``;
    if (!VARIABLE_TYPES.includes(type)) return `a variable cannot have the type \`${type}\``;
  }
  for (const [key, source] of Object.entries(attributes)) {
    const type = typeOf(source);
    if (!key.includes(":")) return `\`${key}\` is no condition key`;
    if (!Object.hasOwn(READERS, type.replace(/\[\]$/, "")) && !/^json(_text)?$/.test(type)) {
      return `\`${key}\` has the unsupported type \`${type}\``;
    }
  }
  // A row has one `id`, which cannot be that of two tables.
  const tables = Object.values({ ...variables, ...attributes }).flatMap((source) =>
    "column" in source && !source.field ? [source.column.split(".").at(-2)] : [],
  );
  if (new Set(tables).size > 1) return "a column of another table needs its `field`";
  const keys = Object.keys(attributes).map((key) => key.toLowerCase());
  if (new Set(keys).size < keys.length) return "two keys differ only in letter case";
  return templateProblem(arn, Object.keys(variables));
}

function planFields({ arn, variables, attributes }: Declaration<unknown>) {
  const columns: Record<string, string> = {};
  const types = new Map<string, ColumnType>();
  const relations: Record<string, Relation> = {};
  for (const [key, source] of Object.entries({ ...variables, ...attributes })) {
    if ("relation" in source) {
      const { type } = source.relation;
      relations[key] = { ...source.relation, type: type === "char" ? "text" : type };
      continue;
    }
    const type = source.type.replace("char", "text").replace("json_text", "json") as ColumnType;
    if ((types.get(source.column) ?? type) !== type) {
      throw new TypeError(`resource ${arn}: \`${source.column}\` has two types`);
    }
    columns[key] = source.column;
    types.set(source.column, type);
  }
  return { columns, types: Object.fromEntries(types), relations };
}

function read(source: Column | RelatedList, row: object): Value[] | undefined {
  if ("column" in source) return readField(source.type, fieldOf(source, row));
  if (!source.keys) {
    const value: unknown = Reflect.get(row, source.field);
    return readField(typeOf(source), typeof value === "string" ? parsed(value) : value);
  }
  const [own, loaded] = source.keys.map((path) => keyText(follow(row, path)));
  if (own === undefined || own !== loaded) return undefined;
  const value = own === null ? null : follow(row, source.field);
  // The JSON text of a list could also be one value.
  if (Array.isArray(parsed(value))) return undefined;
  return readField(typeOf(source), Array.isArray(value) ? value : [value]);
}

function fieldOf({ field, column }: Column<string>, row: object): unknown {
  return Reflect.get(row, field ?? column.replace(/.*\./, ""));
}

/** Reads a path such as `project.id`, which is `null` if the parent is. */
function follow(row: object, path: string): unknown {
  const step = (value: unknown, name: string): unknown =>
    typeof value === "object" ? value && Reflect.get(value, name) : undefined;
  return path.split(".").reduce(step, row);
}

function keyText(key: unknown): string | null | undefined {
  const isKey = typeof key === "string" || typeof key === "number" || typeof key === "bigint";
  return isKey ? String(key) : key === null ? null : undefined;
}

function typeOf(source: Column | RelatedList): FieldType {
  return "relation" in source ? `${source.relation.type ?? "text"}[]` : source.type;
}

function* batches(checks: readonly Question[]): Generator<Question[]> {
  let [batch, bytes]: [Question[], number] = [[], 0];
  for (const check of checks) {
    const size = Buffer.byteLength(JSON.stringify(encoded(check)));
    if (batch.length === BATCH_CHECKS_MAX || bytes + size > BATCH_BYTES_MAX) {
      yield batch;
      [batch, bytes] = [[], 0];
    }
    batch.push(check);
    bytes += size;
  }
  yield batch;
}
