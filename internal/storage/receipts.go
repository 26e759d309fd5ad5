package storage

import "github.com/hessonite/kv/cluster"

// Receipts is the part of an engine that deals with hidden records (record.Hidden). Apply, Current,
// Get, captures and DropSlots treat them as any others. Scans and counts leave them out.
type Receipts interface {
	// DueReceipts returns the slots that may hold receipts whose time is at most now, in ascending
	// order.
	DueReceipts(now int64) []DueSlot
	// DropReceipts removes the receipts of these slots whose time is at most the cutoff that is
	// stored in their slot. It leaves no tombstones, and works in small steps.
	DropReceipts(slots []DueSlot) error
	// ReceiptKeys returns the keys of up to max receipts of a slot.
	ReceiptKeys(slot cluster.Slot, max int) ([][]byte, error)
}

// DueSlot is a slot with receipts that need not be kept any longer.
type DueSlot struct {
	Slot cluster.Slot
	// Cutoff covers these receipts. It is not later than the latest receipt that the slot has held,
	// so a clock that is ahead takes the cutoff with it only in slots that are written meanwhile.
	Cutoff int64
}
