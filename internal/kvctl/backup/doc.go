// Package backup has kvctl's commands on backups and archives: backup, restore, verify, moments and
// keygen. It also has those that change the directory of a stopped host: recover and standalone.
// Other commands find and check a backup through [Choice].
//
// It handles whole groups and files, and never single keys. For those, see export in package data,
// and rewind in package load. It is the only package of kvctl that changes a data directory. Of
// kvctl, it imports only client and console.
package backup
