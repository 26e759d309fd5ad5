package kverr

import "errors"

// Errors of packages kvtable and kvlock, which document them. They are here because kvhttp matches
// them, and cannot import those packages: their tests start hosts, which import kvhttp.
var (
	ErrRecordExists = errors.New("kvtable: the record exists")
	ErrKeyTaken     = errors.New("kvtable: unique constraint violation")
	ErrDangling     = errors.New("kvtable: foreign key violation: the referenced record is missing")
	ErrReferenced   = errors.New("kvtable: foreign key violation: the record is still referenced")
	ErrTableSchema  = errors.New("kvtable: the program does not fit the table")
	ErrBuilding     = errors.New("kvtable: the index is not ready")
	ErrLockHeld     = errors.New("kvlock: the lock is held")
	ErrLockLost     = errors.New("kvlock: the lock may be lost")
)
