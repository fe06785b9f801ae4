/** As `caller.py`, through openapi-fetch. Each input line has a method, a path and options. */

const readline = require("node:readline");
const client = require("openapi-fetch").default({ baseUrl: process.argv[2] });

(async () => {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [method, path, options] = JSON.parse(line);
    const { response, data, error } = await client[method](path, options);
    console.log(JSON.stringify([response.status, data ?? error]));
  }
})();
