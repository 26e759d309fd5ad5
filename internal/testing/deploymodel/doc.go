// Package deploymodel is an executable model of how tables and schedules treat deployments. It
// imports nothing of the product.
//
// Each subject has a type for what is stored, whose methods are the rules: [Table] for migrations,
// [Expiring] for expiry, and [Queue] for schedules. A method is one atomic step. It takes the
// declaration of the process that acts, and those of the running processes. A differential test
// makes the same steps on real hosts, and compares the verdicts and the records.
//
// The tests of this package add what users do and what they are promised, and visit every state
// that those steps can reach. They explore small worlds by default, and all worlds at the size
// long. To change a rule of the product, change it here first, and explore again.
//
// The model has one table with two records, up to three processes, and one queue with three
// schedules. Expiry has one record. It leaves out keys, types, the order of migrations across
// tables, an Expires that reads a backfilled field, the waits in minutes, what makes a pass due,
// failed starts, forgotten migrations, and upgrades from earlier releases.
package deploymodel
