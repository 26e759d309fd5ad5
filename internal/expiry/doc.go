// Package expiry heals entries that were stamped while the cluster's time was ahead.
//
// The cluster believes a wrong clock if it is the only one, or if most voters share it. Once that
// clock is right again, a lock of a holder that has died would last for as long as the clock was
// ahead. So locks and leases store their TTL, and whoever finds a later expiry shortens it.
package expiry
