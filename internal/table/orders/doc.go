// Package orders does for kvctl what needs the Go types of a table. It edits or deletes one record,
// previews a deletion, tries and writes the batches of `kvctl sql`, and reviews the records that an
// import or a rewind is about to write.
//
// kvctl stores an order or a question among the table's keys. The sweeper of package deploy then
// calls [ServeOrders] and [ServeReviews], which store the answer.
//
// It may write those keys, and change records as a user's Put or DeleteAll would. It builds on
// packages table, steps and cascade.
package orders
