package memory

import (
	"context"

	"github.com/hessonite/kv/internal/storage"
)

// Keys implements storage.KeyIndex. This engine has no index yet, so scans walk the slots.
func (e *Engine) Keys(context.Context, storage.Range, bool, func([]byte) bool) error {
	return storage.ErrNoIndex
}

// Index implements storage.KeyIndex.
func (e *Engine) Index() storage.IndexStatus { return storage.IndexStatus{} }

// KeepIndex implements storage.KeyIndex.
func (e *Engine) KeepIndex() {}
