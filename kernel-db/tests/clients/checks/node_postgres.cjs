// usage: node node_postgres.cjs URL
"use strict";

const assert = require("node:assert/strict");
const { Buffer } = require("node:buffer");
const process = require("node:process");
const { Pool } = require("pg");

async function valuesSurvive(pool) {
  await pool.query(`CREATE TABLE sample (
    id serial PRIMARY KEY, big bigint, price numeric(6, 2), ok boolean, at timestamptz,
    doc jsonb, tags text[], data bytea)`);
  const sample = {
    big: "9007199254740993",
    price: "12.50",
    ok: true,
    at: new Date("2024-03-31T01:30:00.123Z"),
    doc: { a: [1, null] },
    tags: ["a b", null],
    data: Buffer.from([0, 255]),
  };
  const columns = Object.keys(sample).join(", ");
  const inserted = await pool.query(
    `INSERT INTO sample (${columns}) VALUES ($1, $2, $3, $4, $5, $6, $7) RETURNING id`,
    Object.values(sample),
  );
  const text = `SELECT ${columns} FROM sample WHERE id = ANY($1)`;
  for (let run = 0; run < 2; run++) {
    const found = await pool.query({ name: "by id", text, values: [[inserted.rows[0].id]] });
    assert.deepEqual(found.rows, [sample]);
  }
}

async function aMigrationRollsBack(pool) {
  const client = await pool.connect();
  try {
    await client.query("BEGIN");
    await client.query("ALTER TABLE sample ADD COLUMN note text NOT NULL DEFAULT 'none'");
    assert.deepEqual((await client.query("SELECT note FROM sample")).rows, [{ note: "none" }]);
    const violation = { code: "23502", table: "sample", column: "note" };
    await assert.rejects(client.query("UPDATE sample SET note = NULL"), violation);
    await client.query("ROLLBACK");
    await assert.rejects(client.query("SELECT note FROM sample"), { code: "42703", position: "8" });
  } finally {
    client.release();
  }
}

async function concurrentUpdatesAllCount(pool) {
  const update = () => pool.query("UPDATE sample SET price = price + $1", [1]);
  const results = await Promise.all(Array.from({ length: 20 }, update));
  assert.deepEqual(new Set(results.map((result) => result.rowCount)), new Set([1]));
  assert.deepEqual((await pool.query("SELECT price FROM sample")).rows, [{ price: "32.50" }]);
}

async function main() {
  const pool = new Pool({ connectionString: process.argv[2] });
  try {
    await valuesSurvive(pool);
    await aMigrationRollsBack(pool);
    await concurrentUpdatesAllCount(pool);
  } finally {
    await pool.end();
  }
  process.stdout.write("passed\n");
}

main();
