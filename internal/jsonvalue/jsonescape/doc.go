// Package jsonescape takes the escapes out of stored JSON, so that people can read and search it.
// It accepts any bytes, and leaves what is no escape as it is.
package jsonescape
