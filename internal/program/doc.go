// Package program names the program that a process runs. All releases of a program share the name.
package program
