// Package guard protects the disk engine from defects of Badger v4. Each guard answers one defect,
// and can go when Badger has fixed it. The names on the right are in Badger's source.
package guard
