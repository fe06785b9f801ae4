/** Follows the feed with npm's `eventsource`, and prints each event. Argument: the URL. */

const { EventSource } = require("eventsource");

const authorization = `Bearer ${process.env.WRIT_API_KEY}`;
const source = new EventSource(process.argv[2], {
  fetch: (url, init) => fetch(url, { ...init, headers: { ...init.headers, authorization } }),
});
for (const type of ["cursor", "message", "error"]) {
  source.addEventListener(type, ({ data, lastEventId: id, code }) => {
    console.log(JSON.stringify({ type, id, code, arn: data && JSON.parse(data).arn }));
  });
}
// A lost event fails the test, which would otherwise wait for ever. The timer also keeps the
// process alive while the source waits to reconnect.
const deadline = setTimeout(() => process.exit(1), 60_000);
source.addEventListener("error", () => {
  if (source.readyState === EventSource.CLOSED) clearTimeout(deadline);
});
