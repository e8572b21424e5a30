require("node:http")
  .createServer((_, response) => response.end(`first ${process.env.DISH} in MODE\n`))
  .listen(process.env.PORT);
