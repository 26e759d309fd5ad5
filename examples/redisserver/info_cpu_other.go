//go:build !unix

package main

// infoCPU leaves the section empty where there is no getrusage.
func infoCPU(*server, func(string, any)) {}
