// Splits SQL into tokens, and completes names. The text may be unfinished or invalid.

const KEYWORDS = `SELECT FROM WHERE ALL ALTER ANALYZE AND ANY AS ASC BEGIN BETWEEN BY CALL CASE CAST
  COLUMN COMMIT CONFLICT CREATE CROSS DATABASE DEFAULT DELETE DESC DISTINCT DO DROP ELSE END EXCEPT
  EXISTS EXPLAIN FALSE FILTER FOR FULL FUNCTION GRANT GROUP HAVING IF ILIKE IN INDEX INNER INSERT
  INTERSECT INTERVAL INTO IS JOIN KEY LATERAL LEFT LIKE LIMIT NOT NULL OF OFFSET ON OR ORDER OVER
  PARTITION PRIMARY RECURSIVE REFERENCES RETURNING REVOKE RIGHT ROLLBACK SCHEMA SET SHOW TABLE THEN TO
  TRUE TRUNCATE UNION UNIQUE UPDATE USING VALUES VIEW WHEN WITH`.split(/\s+/);
const PATTERNS = {
  comment: /--.*|\/\*[^]*?(?:\*\/|$)/,
  string: /e'(?:\\[^]|''|[^'])*'?|'[^']*'?|(?<tag>\$(?:[a-z_]\w*)?\$)[^]*?(?:\k<tag>|$)/,
  quoted: /"(?:""|[^"])*"?/,
  number: /\$?\d+(?:\.\d+)?(?:e[+-]?\d+)?/,
  name: /[\p{L}_][\p{L}\w$]*/u,
  other: /\s+|[^]/,
};
const TOKEN = new RegExp(
  Object.entries(PATTERNS)
    .map(([kind, { source }]) => `(?<${kind}>${source})`)
    .join("|"),
  "giu",
);
const CHOICES_MAX = 6;

/**
 * The tokens' texts add up to `sql`.
 * @param {string} sql
 * @returns {{kind: string, text: string}[]}
 */
export function tokens(sql) {
  return [...sql.matchAll(TOKEN)].map(({ 0: text, groups }) => {
    const kind = Object.keys(PATTERNS).find((name) => groups?.[name]) ?? "other";
    return { kind: KEYWORDS.includes(text.toUpperCase()) ? "keyword" : kind, text };
  });
}

/**
 * The names in a text, as the catalogue spells them.
 * @param {string} sql
 * @returns {string[]}
 */
export function names(sql) {
  return tokens(sql).flatMap(({ kind, text }) => {
    if (kind === "quoted") return text.slice(1, -1).replaceAll('""', '"');
    return kind === "name" ? text.toLowerCase() : [];
  });
}

/**
 * What may replace the end of `before`, each from its offset `start`.
 * @param {string} before The text before the cursor.
 * @param {string[]} tables Quoted names with their schemas.
 * @param {string[]} columns Quoted names.
 * @returns {{start: number, text: string}[]}
 */
export function completions(before, tables, columns) {
  const all = tokens(before);
  const isWord = (/** @type {{kind: string, text: string} | undefined} */ token) =>
    token && (["name", "keyword"].includes(token.kind) || token.text === ".");
  let path = "";
  while (isWord(all.at(-1))) path = all.pop()?.text + path;
  if (path === "") return [];
  const lastPart = (/** @type {string} */ name) => name.slice(name.lastIndexOf(".") + 1);
  /** @type {(typed: string, choices: string[]) => {start: number, text: string}[]} */
  const matching = (typed, choices) =>
    choices
      .filter((text) => {
        const [plain, wanted] = [text.replaceAll('"', "").toLowerCase(), typed.toLowerCase()];
        const fits = plain.startsWith(wanted) || lastPart(plain).startsWith(wanted);
        return fits && text.toLowerCase() !== wanted;
      })
      .map((text) => ({ start: before.length - typed.length, text }));
  const wantsTable = /^(from|join|into|update|table)$/i.test(all.at(-2)?.text ?? "");
  const others = wantsTable ? [] : [...matching(lastPart(path), columns), ...matching(path, KEYWORDS)];
  return [...others, ...matching(path, tables)].slice(0, CHOICES_MAX);
}
