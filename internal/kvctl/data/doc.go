// Package data has kvctl's commands on keys, records and tables: get, scan, count, watch, set,
// delete, record, tables, drop-index, migration and export.
//
// It also owns the flags that other commands on data share. [Origin] says what is read: the running
// cluster, a backup or a directory. [Notation] says how keys are typed and shown, and [Tenancy]
// what belongs to a tenant.
//
// It writes only through a running cluster, into the files of an export, and for a migration into
// the directory of a stopped host. Of kvctl's commands, it imports only backup.
package data
