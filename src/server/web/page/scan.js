// Searches with SCAN. A search is { database, pattern, type }; an empty pattern or type matches all.
import { read } from "./server.js";

// Returns [the next cursor, keys].
export const scanOnce = ({ database, pattern, type }, cursor, count) =>
  read(database, "SCAN", cursor, "COUNT", count, ...(pattern ? ["MATCH", pattern] : []), ...(type ? ["TYPE", type] : []));

// SCAN also lists keys that the user may not read, and each denial would be an entry of ACL LOG.
// Only a user who may read all keys of the search is likely to have the permission for this name.
export const probeKey = ({ pattern }) =>
  `${pattern.match(/^(?:\\[^]|[^\\*?[])*/)[0].replace(/\\([^])/g, "$1")}\x00any key\x00`;
