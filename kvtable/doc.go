// Package kvtable keeps typed records in the store, with indexes, sums, pages and versions.
//
// Declare a table and its indexes once, and call Prepare when the process starts:
//
//	var (
//		users   = kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.ID) })
//		byEmail = users.Unique("email", func(u User) kvtable.Key { return kvtable.K(u.Email) })
//	)
//
//	err := users.Prepare(ctx, n)
//	err = n.Transact(ctx, func(tx *kv.Tx) error { return users.Insert(tx, ann) })
//	u, err := byEmail.Get(n.Reader(ctx), kvtable.K("ann@example.com"))
//
// Writes take a transaction, so one commit can change several tables, plain keys and the jobs of
// package kvqueue. Reads take a kv.Reader: a transaction, a snapshot, or Node.Reader. A table works
// the same on a standalone node, on a cluster, through a worker, and after any split.
//
// In merges several prefixes and Where filters. And, Via, OrderBy and ListWithTotal make a whole list
// screen one query: see Selection. Load puts many records. Refer and ReferAll tie
// a table to another, NewSequence numbers its records, and NewSearch finds them by words.
//
// With Options.Partitioned, all that begins with the same part, such as a tenant, lies in one
// group. Then more hosts carry more calls. Choose that when the table is new, because it cannot
// change.
//
// # What a query shows
//
// In a transaction or a snapshot, a query shows exactly the records that match at one moment. With
// Node.Reader it costs less, and promises what a scan does: every record that it shows did match
// when it was read, and it misses none that nobody changes meanwhile.
//
// # Old and new programs side by side
//
// The store keeps a list of each table's indexes, and each record keeps its index keys. A writer
// that does not know an index marks the record. Queries of that index look at the marked records
// too, and every process that has called Prepare with the index works the marks off. So an index
// can be added in a rolling update, and stays right after a rollback.
//
// Marks cannot keep an index unique, so a writer that lacks a unique index fails with ErrSchema.
// Deploy the index with Table.Index first, and change that to Table.Unique in the next release.
//
// A sum is kept in the same way. An index or a sum is known by its name. If its function changes,
// give it a new name. The functions of IDs and keys must depend on nothing but the record.
//
// Prepare compares the declaration with those that have started before. If it may misread stored
// records, Prepare reads them all, and fails only if one confirms that. A rollback always passes,
// unless the table has gained a unique index.
//
// NewMigration changes each record once, in the background, when no old program runs any more. A
// later release names the migration in Options.Requires, and can then rely on its result.
//
// docs/tables.md is the guide, docs/reference/formats.md has the stored format, and
// docs/internals/tables.md says why the promises hold.
package kvtable
