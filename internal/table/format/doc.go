// Package format is the stored format of tables, which docs/reference/formats.md describes.
// Package table uses it with the Go types of the records, and package rawtable without them.
//
//	layout.go      the keys of a table
//	record.go      the value of a record; raw.go parses only parts of it
//	markers.go     its rank and its dirty markers
//	provenance.go  since when it exists, and whether its last write only maintained it
//	rank*.go       the ranks of declarations and records, and how they derive from earlier releases
//	expiry_pass.go how far Expires.N has got, and what it waits for
//	schema.go      the list of indexes
//	types.go       the types of the programs, and the secret of cursors
//	accepted.go    the declarations with which programs have started
//	description.go the columns of their types, for kvctl sql
//	roster.go      the programs that are running
//	checks.go      what their checks have found
//	question.go    whether they agree with a starting build on the keys of a record
//	migration*.go  how far migrations have got, their fences, and what they wait for
//	sum.go         the counters of sums
//	search.go      the name of a search's index
//	sequence.go    the record that holds the last number of a sequence
//	reference.go   the references to a table, and the count of records whose parent is missing
//	review.go      kvctl's question whether a program can read some records
//	order.go       kvctl's order to edit or delete a record
//	change.go      the writes that replace a record
//	delete.go      the writes that delete records
//
// IDs and index keys are the texts of package keypart, without a hash tag. Only Layout adds one.
//
// # The invariant
//
// A record holds its value, its version, and its listing in each index: the keys that it has there.
// An index entry says that a record has a key, and a claim that it holds a key of a unique index.
// Two counters hold how many records list a key of a sum, and their amounts. A mark says that a
// record's listing in an index may be out of date.
//
// Every transaction keeps one invariant: entries, claims and counters are exactly what the records
// list. So a program can delete a record that it cannot decode, or whose indexes it does not know.
// Whether a listing fits the value is a separate question, and a mark says that it may not.
//
// Each shard has a copy of the schema, and all copies change in one transaction. A write reads the
// copy in its record's shard. So it needs no further group, and still conflicts with any change. A
// run of a transaction reads each copy once, and again after it has marked a record.
//
// # The JSON of the table's own keys
//
// The key t lists the types of the programs in the order of their first start:
//
//	{"types":[{"version":1,"upgrades":true,"hash":"…","fields":{"":"struct","cents":"integer"}}]}
//
// "fields" has the kind of each JSON value by its path in lower case, such as lines[].price. It is
// left out with a Codec, and for a type that has been out of use for 32 others. v0.7 adds a list
// "starts", which later releases ignore and drop. In a queue, and in the key a, a type also has
// "current" while a new release may build on it, and "follows", with the places of the types that
// its start retires.
//
// The key a holds [Accepted]. Its types have exact kinds, such as integer:u32, bytes,
// string:time.Time or codec:main.Proto, and their hash in "exact". A type without that was taken
// over from t. It keeps the 64 executables that have started last, the table's [Ranks], and
// v0.9's history of [Expiry].
//
// The key p holds the [Roster].
//
// The keys g/done and g/begun each hold a list of migrations. Each has its "name", how many
// "records" it has passed, and the time "at" which it last stored anything. One that has begun also
// has the last ID that it has passed ("after") and the one with which it ends ("last"), both in
// base64; the records of the table at its beginning ("expected"); the nanoseconds that it has
// "worked"; and the "host", the "error" and the "record" (a key in base64) of its last attempt. A
// catch-up has an entry in g/begun with "catchUp", its "cursor", and the records that wait for a
// decision ("skipped", "undecided", "example"). An entry of a pass may be "outdated", which makes
// v0.9 distrust the migration. If it is "outdatedBy" "markers", the records say which of them need
// the migration. Otherwise any may.
//
// The key g/tracked lists the migrations that writers must name, each with the flags of [Tracking].
package format
