package admin

import "encoding/json"

// Migrate is the Action that carries out Write.Migration. It takes no entries.
const Migrate Action = "migration"

// MigrationVerb says what a MigrationCommand does.
type MigrationVerb string

// The verbs. The first four are the commands of `kvctl migration`.
const (
	RepeatMigration  MigrationVerb = "repeat"
	AcceptMigration  MigrationVerb = "accept"
	ForgetMigration  MigrationVerb = "forget"
	UnfenceMigration MigrationVerb = "unfence"
	// AdoptMigrations gives a table the fences of an export, and has writers mark for the others.
	AdoptMigrations MigrationVerb = "adopt"
)

// MigrationCommand is an operator's decision about a migration. It may be repeated.
type MigrationCommand struct {
	Verb  MigrationVerb `json:"verb"`
	Table string        `json:"table"`
	Name  string        `json:"name,omitempty"`
	// Preview changes nothing. It fails as the command would, and describes the migration.
	Preview bool `json:"preview,omitempty"`
	// After is the MigrationResult.After of the last request.
	After []byte `json:"after,omitempty"`
	// Tracked is the value of the export's key g/tracked, for AdoptMigrations.
	Tracked json.RawMessage `json:"tracked,omitempty"`
}

// MigrationResult is the answer to a MigrationCommand.
type MigrationResult struct {
	// Records counts those whose markers it has changed. In a preview, it counts all marked ones.
	Records int `json:"records,omitempty"`
	// After is set if the command has run out of time. Send it again with this position.
	After []byte `json:"after,omitempty"`

	// Only a preview has the rest.

	Example []byte `json:"example,omitempty"` // the key of a marked record
	// Unfinished says that the migration's pass has not ended, and Next is the key after which it
	// would go on.
	Unfinished bool   `json:"unfinished,omitempty"`
	Next       []byte `json:"next,omitempty"`
	// Outdated says that a rollback has written records without marking them.
	Outdated bool `json:"outdated,omitempty"`
	Fenced   bool `json:"fenced,omitempty"`
}
