// Shows the price that the API names.
const http = require("node:http");
const { page } = require("./page");

const server = http.createServer(async (request, response) => {
  if (request.url === "/healthz") return response.end("ok\n");
  try {
    response.end(page(await (await fetch(process.env.API)).json()));
  } catch (error) {
    response.writeHead(502).end(`${error}\n`);
  }
});
server.listen(process.env.PORT, process.env.ADDRESS);
