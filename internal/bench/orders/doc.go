// Package orders is a workload that is derived from TPC-C: a wholesaler's nine tables, and its five
// transactions in the standard mix. The results are no TPC-C results. There are fewer rows and no
// think times, each request draws its warehouse, and Delivery is not deferred.
//
// The package imports no store. It has the rows, the requests and the consistency conditions.
package orders
