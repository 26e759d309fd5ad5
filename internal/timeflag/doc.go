// Package timeflag defines flags for durations. Its errors say what to write, where package flag
// says only "parse error".
package timeflag
