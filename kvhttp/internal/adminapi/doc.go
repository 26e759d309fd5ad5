// Package adminapi is the admin API, which kvhttp.Admin serves. It admits operators, checks their
// orders against the state of the cluster, and carries them out. It also streams backups, restores
// and keys. Package internal/admin defines the messages that it shares with kvctl.
package adminapi
