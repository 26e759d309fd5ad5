// Package glob matches the patterns that KEYS, SCAN and CONFIG GET take.
package glob
