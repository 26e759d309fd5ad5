// Package backupset is the format of a backup of a whole cluster: a chain of checkpoint files for
// each group, and a manifest that lists them. It reads, checks and writes a directory in that
// format.
//
// Release 532478a reads format 1, and ignores fields that it does not know. So a new field must be
// one that a reader may ignore.
package backupset
