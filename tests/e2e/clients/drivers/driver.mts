/** Drives the TypeScript library. Argument: a port. `support/libraries.py` describes the commands. */

import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { inspect } from "node:util";

import express from "express";
import * as writ from "writ-client";
import { writMiddleware, writUpgrade } from "writ-client/express";

const clients: writ.Client[] = [];
const show = (value: unknown) => inspect(value, { depth: null }) + JSON.stringify(value);
const NATIVES = {
  "a:time": new Date(86_400_123),
  "a:integer": 2n ** 62n + 1n,
  "a:number": 1e-7,
  "a:none": null,
  "a:nan": NaN,
  "a:list": [1, undefined],
};

function create({ endpoints, api_key, timeout_ms, failback_ms }: any) {
  const times = { timeoutMs: timeout_ms, failbackMs: failback_ms };
  const { access_key_id: accessKeyId, secret_access_key: secretAccessKey } = api_key;
  const signing = { accessKeyId, secretAccessKey, sessionToken: api_key.session_token ?? undefined };
  const client = new writ.Client({ endpoints, apiKey: accessKeyId ? signing : api_key, ...times });
  return { client: clients.push(client) - 1, text: show(client) };
}

async function call({ client: index, name, fields }: any) {
  const client = clients[index];
  if (name === "batch") return { truthy: (await client.batch(fields.checks, fields)).map(Boolean) };
  if (name === "rows") return askAboutRows(client, fields);
  if (name === "write") return askAboutWrite(client, fields);
  if (name === "natives") [name, fields.context] = ["check", NATIVES];
  if (name === "call") return { answer: await client.call(fields.name, fields.fields, fields) };
  if (name === "cursor") return { answer: await client.cursor() };
  if (name === "changes") return { truthy: true, answer: await client.changes(fields) };
  if (name === "watch") return { answer: await watch(client, fields) };
  if (name === "wait") {
    const answer = await client.wait(fields);
    return { truthy: answer.propagated, answer };
  }
  const answer = await (name === "details"
    ? client.require(fields)
    : client[name as "check" | "authorize" | "plan"](fields));
  return { truthy: Boolean(answer), answer };
}

async function watch(client: writ.Client, { after, events, abort_ms }: any) {
  const batches: writ.ChangeBatch[] = [];
  const signal = abort_ms && AbortSignal.timeout(abort_ms);
  for await (const batch of client.watch({ after, signal })) {
    batches.push(batch);
    if (batches.flatMap((one) => one.events).length >= events) break;
  }
  return batches;
}

function declare({ rows, ...declaration }: any) {
  return new writ.Resource<{ id: unknown }>({
    ...declaration,
    async load({ id }) {
      if (rows[id] === "fails") throw new Error("the database is down");
      return rows[id];
    },
  });
}

async function askAboutRows(client: writ.Client, { resource, actions, rows, ...subject }: any) {
  const declared = declare(resource);
  const allowed = await declared.allowedActions(client, { subject }, actions, rows);
  const plan = await client.plan(declared.toPlan({ subject }, actions[0], "sqlite"));
  return { actions: allowed.map((one) => [...one]), plan };
}

async function askAboutWrite(client: writ.Client, { resource, action, rows, ...subject }: any) {
  let rolled_back = false;
  const [declared, live] = [declare(resource), rows[0]];
  const write = () => overwrite(live, structuredClone(rows.at(-1)));
  const steps = { write, read: () => live, rollback: () => (rolled_back = true) };
  const reply = await (rows.length === 1
    ? declared.checkCreate(client, { subject }, action, steps)
    : declared.checkUpdate(client, { subject }, action, steps)
  ).then((allow) => ({ truthy: Boolean(allow), claims: allow?.claims }), failure);
  return { ...reply, rolled_back };
}

function overwrite(live: any, row: any) {
  for (const [name, old] of Object.entries(live)) {
    if (Array.isArray(old)) row[name] = (old.splice(0, Infinity, ...row[name]), old);
    delete live[name];
  }
  Object.assign(live, row);
}

async function fromCookie({ headers }: IncomingMessage) {
  const [name, value] = headers.cookie?.split("=") ?? [];
  if (name) return name === "principal" ? { principal: value } : { bearer_token: value };
}

async function serve({ client: index, body_bytes_max: bodyBytesMax, mount, ...rest }: any) {
  const client = clients[index];
  for (const one of rest.routes) if (one.resource?.arn) one.resource = declare(one.resource);
  const options = { ...rest, client, bodyBytesMax, subject: rest.cookies && fromCookie };
  if (rest.refusals) {
    options.refuse = (refusal: object, _: unknown, response: express.Response) =>
      response.status(418).json({ action: null, ...refusal });
  }
  const app = express();
  if (rest.peer === "proxy") app.set("trust proxy", ["127.0.0.1", "10.0.0.2"]);
  app.use(({ socket }, _, next) => {
    // A Unix socket has no such address.
    if (rest.peer === "none") Object.defineProperty(socket, "remoteAddress", { value: undefined });
    next();
  });
  app.use(mount ?? "/", writMiddleware(options));
  app.use(express.text({ type: () => true, limit: "2mb" }));
  app.use(mount ?? "/", async (request, response) => {
    const [body, access] = [request.body ?? "", request.writ];
    if (!access) return void response.json({ body });
    const { principal, subject, context, row, claims } = access;
    const check = { ...subject, context, action: "shop:Again", resource: "*", absent: ["*"] };
    const again = await ("principal" in subject ? client.check(check) : client.authorize(check));
    response.json({ body, principal, row, claims, again: Boolean(again), text: show(access) });
  });
  const server = app.listen(0, "127.0.0.1");
  server.on("upgrade", writUpgrade(options, (_, socket) => socket.end("HTTP/1.1 101 OK\r\n\r\n")));
  await once(server, "listening");
  return { port: (server.address() as AddressInfo).port };
}

function failure(error: unknown) {
  const text = show(error);
  if (error instanceof writ.DeniedError) return { truthy: false, answer: error.deny };
  if (error instanceof writ.TokenRefusedError) return { error: "token_refused", text };
  if (error instanceof writ.RefusedError) return { error: "refused", status: error.status, text };
  if (error instanceof writ.CursorExpiredError) return { error: "cursor_expired", text };
  if (error instanceof writ.UnavailableError) return { error: "unavailable", text };
  if (error instanceof TypeError) return { error: "invalid", text };
  throw error;
}

const commands: Record<string, (fields: any) => unknown> = { new: create, call, serve };
express()
  .use(express.json({ limit: "2mb" }))
  .post("/:command", async (request, response) => {
    const run = async () => commands[request.params.command](request.body);
    response.json(await run().catch(failure));
  })
  .listen(Number(process.argv[2]), "127.0.0.1");
