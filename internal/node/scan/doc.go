// Package scan makes the pages of scans. It knows nothing of roles, leases or expiry.
//
// An engine orders its entries by slot, and keeps a key index beside them (storage.KeyIndex). The
// index only names candidates: each of its keys is looked up before it is shown or counted.
//
//   - [BySlot] reads a page in the default order, from the slots or from the index, whichever is
//     faster.
//   - [ByKey] reads a page in key order. On disk it reads a large partition from its slot.
//   - [Narrow] tells whether a count should use the index.
//   - [Merge] makes one sequence in key order from the pages of several groups.
package scan
