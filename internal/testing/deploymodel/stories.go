package deploymodel

// This file has the programs that the exploration and the differential tests deploy.

// Kind is what the first migration of a story does.
type Kind int

// The kinds.
const (
	Backfill Kind = iota // It gives Field a value where that is zero.
	Split                // It copies Field to Copy. The second migration clears Field.
	Bonus                // It pays a bonus, which must not happen twice.
)

// Funcs returns the functions of the story's migrations. Only a Split can be repeatable.
func (k Kind) Funcs(repeatable bool) []Func {
	nothing := Func{Apply: func(v Value) Value { return v }}
	funcs := []Func{nothing, nothing, nothing}
	switch k {
	case Backfill:
		funcs[0].Apply = func(v Value) Value {
			v.Field = max(v.Field, 1)
			return v
		}
	case Split:
		funcs[0].Apply = func(v Value) Value {
			v.Copy = v.Field
			return v
		}
		funcs[1].Apply = func(v Value) Value {
			v.Field = 0
			return v
		}
		funcs[0].Repeatable, funcs[1].Repeatable = repeatable, repeatable
	case Bonus:
		funcs[0].Apply = func(v Value) Value {
			v.Bonus = min(v.Bonus+1, 2) // The limit keeps the number of states finite.
			return v
		}
	}
	return funcs
}

// Programs returns four releases in their order, and two programs that run beside them. A rebuild
// of release 1, or an old tool, has the declaration of release 1.
func Programs() []Decl {
	return []Decl{
		{Name: "r1", Code: 1},
		{Name: "r2", Code: 2, Declares: 0b001},
		{Name: "r3", Code: 3, Requires: 0b001, Declares: 0b010},
		{Name: "r4", Code: 3, Requires: 0b011},
		{Name: "hotfix of r1 with a migration", Code: 1, Declares: 0b100},
		{Name: "second service", Code: 2, Allows: 0b011},
	}
}

// The results of Expires in the stories of Retentions. Slip is one that nobody has meant.
const (
	Slip  = 1
	Short = 3
	Long  = 6
)

func policy(version, keep uint8) Policy {
	names := map[uint8]string{0: "none", Slip: "slip", Short: "short", Long: "long", Never: "never"}
	name := "v" + string(rune('0'+version)) + "-" + names[keep]
	return Policy{Name: name, Version: version, Keep: keep}
}

// Retentions returns the stories of expiry by their names. The first program of each is the table's
// first, and then any may start.
func Retentions() map[string][]Policy {
	tool := Policy{Name: "tool", Tool: true}
	oldTool := Policy{Name: "old tool", Keep: Long, Tool: true}
	newField := Policy{Name: "v0-new-field", Keep: Short, NewField: true}
	return map[string][]Policy{
		"added": {policy(0, 0), policy(1, Slip), policy(1, Short), policy(2, Long), tool},
		"shortened": {policy(0, Long), policy(1, Short), policy(1, Slip), policy(2, Long), tool,
			oldTool},
		"lengthened": {policy(0, Short), policy(1, Long), policy(0, Long), policy(0, Slip), tool},
		"removed":    {policy(0, Short), policy(1, 0), policy(2, Short), tool},
		"setting":    {policy(0, Long), policy(0, Short), policy(0, Never), policy(0, Slip), tool},
		"tool first": {tool, policy(0, Short), policy(0, Long)},
		"new field":  {policy(0, Short), newField, tool},

		"added without a raise": {policy(0, 0), policy(0, Short), policy(1, Short)},
	}
}

// The schedules of CronPrograms.
const (
	OldName   = iota
	NewName   // It is the job of OldName, which a release has renamed.
	Unrelated // It is another job in the same queue.
)

// CronPrograms returns programs that share a queue.
func CronPrograms() []Schedules {
	return []Schedules{
		{Name: "r1", Values: [Names]uint8{OldName: 1}, Works: true},
		{Name: "renamed", Values: [Names]uint8{NewName: 1}, Works: true},
		{Name: "canary", Values: [Names]uint8{OldName: 2}},
		{Name: "scheduler", Values: [Names]uint8{OldName: 1}},
		{Name: "worker", Works: true},
		{Name: "other role", Values: [Names]uint8{Unrelated: 1}, Works: true},
		{Name: "both roles", Values: [Names]uint8{OldName: 1, Unrelated: 1}},
	}
}
