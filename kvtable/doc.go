// Package kvtable stores Go structs in tables, with indexes, unique constraints, foreign keys,
// pagination, aggregates, full-text search and migrations.
//
// Declare a table and its indexes once, and pass the table to
// [github.com/hessonite/kv/kvhost.Start], which builds whatever is new:
//
//	var (
//		users   = kvtable.New("users", func(u User) kvtable.Key { return kvtable.K(u.ID) })
//		byEmail = users.Unique("email", func(u User) kvtable.Key { return kvtable.K(u.Email) })
//	)
//
//	h, err := kvhost.Start(ctx, kvhost.Options{Dir: "data"}, users)
//	if err != nil { … }
//	defer h.Close()
//
//	n := h.Node()
//	err = n.Transact(ctx, func(tx *kv.Tx) error { return users.Insert(tx, ann) })
//	u, err := byEmail.Get(n.Reader(ctx), kvtable.K("ann@example.com"))
//
// Writes take a transaction, so one commit can change several tables, plain keys and the jobs of
// [github.com/hessonite/kv/kvqueue]. Reads take a [kv.Reader]: a transaction, a snapshot, or
// [kv.Node.Reader]. A program without kvhost calls [Table.Prepare] itself at each start.
//
// # Calls by task
//
//   - Declare: [New], and [K] for primary keys and index keys. [Options.Partitioned] makes a table
//     multi-tenant, and cannot be changed later.
//   - Index: [Table.Index], [Table.Multi], and [Table.Unique] for a unique constraint.
//   - Write: [Table.Insert], [Table.Put], [Table.Update], [Table.Delete].
//   - Read: [Table.Get], [Index.Get], [Table.GetMany].
//   - Query and paginate: [Table.List], [Index.List], [Index.All] and [Index.Count], each with a
//     [Query].
//   - Filter, join and sort for a list screen: [Selection], [Via].
//   - Aggregate: [Table.Sum], [Table.MultiSum].
//   - Foreign keys: [Refer], [ReferAll].
//   - Auto-increment: [NewSequence].
//   - Full-text search: [NewSearch].
//   - Bulk work: [Table.Load], [Table.DeleteAll], [Table.DeleteMany].
//   - Change feed: [Table.Watch], [Table.Follow].
//   - Time to live: [Options.Expires].
//   - Migrations and schema changes: [NewMigration], [Options.Upgrade], [Table.DropIndex].
//
// # What a query shows and costs
//
// Each call sees one moment, also through [kv.Node.Reader]. [Selection.All] says what that means
// for a loop. Once you have seen one effect of a transaction, such as its job, a later read finds
// the others. Only [kv.Stale], [kv.AtLeast], [kv.EarlierData] and a Reader of your own promise
// less: every record that a query shows did match when it was read, and it misses none that nobody
// changes meanwhile. Their loops stop at the last key that there was at their start.
//
// On a host with a replica, a page takes one round trip to the primary, and none with [kv.Stale].
// On a host without one, a page of an index takes three, and each record that you write at least
// one. With a total, [Selection.SortBy], [Selection.AndAny] or [Via], a page takes up to about
// eight on either, and one more for each 1,000 keys or records that it reads. Such a page takes a
// snapshot there, as a count and a loop over 500 records or more do. If a query spans groups, its
// snapshot holds the table's writers for a round trip. The queries of a host share such snapshots.
//
// # Rolling updates
//
// Old and new programs can share a table. A writer that does not know an index or a sum marks the
// records that it writes. Queries look at the marked records too, and the programs that know the
// index add them to it. So an index can be added in a rolling update, and stays right after a
// rollback.
//
// Marks cannot keep an index unique, so a writer that lacks a unique index fails with [ErrSchema].
// Deploy the index with [Table.Index] first, and change that to [Table.Unique] in the next release.
//
// An index or a sum is known by its name. If a new build would give a stored record other keys,
// [Table.Prepare] repairs the index. It fails instead if other running builds declare it and none
// agrees, and the index then needs a new name. It also refuses a declaration that would misread
// stored records. No function gets a value that nobody has stored or passed.
//
// # Changing the expiry
//
// A record gets its expiry when it is written. A longer time reaches the stored records by itself,
// also after a rollback, once no higher [Options.ExpiresVersion] has run for five minutes. A shorter
// time reaches them only with a higher ExpiresVersion, once no lower one runs. It leaves each of
// them 24 hours, in which a rollback undoes it.
//
//   - A start warns of records that would get another time, and the status counts those that stay
//     too long. Nothing refuses a faulty function, and what that writes itself gets no 24 hours.
//   - A record loses its expiry only through another ExpiresVersion, or if the function says "never"
//     for a record that has exactly the fields of the type. So a token that lacks a new field still
//     expires.
//   - A write keeps a later expiry, unless it changes what the function returns for the record.
//   - A result before the year 1990 says nothing about a stored record. So a new field such as
//     LastSeen deletes no older one. The same holds for a panic, and a function that reads the clock.
//
// To run code when a record expires, enqueue a job for that time in the transaction that writes the
// record. Store all that the job needs in its value, because the record is usually gone by then.
// The job can also start a moment earlier, so if it finds the record, compare the expiry with
// [kv.ReadTx.Now].
//
// The manual has a [guide to tables], one to [schema changes], and their [stored format].
//
// [guide to tables]: https://github.com/hessonite/kv/blob/main/docs/tables.md
// [schema changes]: https://github.com/hessonite/kv/blob/main/docs/schema-changes.md
// [stored format]: https://github.com/hessonite/kv/blob/main/docs/reference/formats.md
package kvtable
