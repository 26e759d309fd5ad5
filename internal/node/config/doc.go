// Package config holds what a node is opened with: its engine, transport and coordinator, and its
// settings. All parts of a node share one Config, and none changes it.
package config
