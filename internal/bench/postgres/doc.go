// Package postgres runs the programs of the PostgreSQL whose server is first in PATH.
package postgres
