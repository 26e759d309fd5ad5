// Package millions measures bulk work on a large table, on one host and on PostgreSQL.
//
// The records have 250 bytes and random IDs. A tenth of them belongs to one tenant, which is
// deleted. The table has two indexes, and on the host also a sum. The host has default options, so
// its memory follows GOMEMLIMIT. PostgreSQL runs in single-user mode, once for each task, so the
// time of that process is all that the task costs, with its checkpoint.
//
// The load comes first, and the other tasks follow from the cheap to the dear. Each is reported as
// soon as it ends, so a run that is cut short still counts.
package millions
