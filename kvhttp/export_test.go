//go:build heavy

package kvhttp

// The tests with real clusters are in package kvhttp_test, because kvtest imports this package.
var Get, Fetch, Probe = get, fetch, health
