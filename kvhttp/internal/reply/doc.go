// Package reply writes the HTTP responses of the handlers of kvhttp.
package reply
