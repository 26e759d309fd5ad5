// Package words formats numbers, times and names for the texts that operators read.
package words
