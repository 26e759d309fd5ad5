// Package apitest tests and benchmarks package kv through its exported API, as a service uses it.
// It contains only tests. They are here so that the root folder shows the API and its examples.
package apitest
