const assert = require("node:assert");
const test = require("node:test");
const { page } = require("./page");

test("shows the price", () => assert.match(page({ cents: 250 }), /2\.50/));
