// Package browser looks at the pages of package kvhttp as people do: in Chromium, at real nodes in
// real situations.
//
// It is a module of its own, since its tests need Chromium (Debian: apt-get install chromium) and
// fail without. One of them takes the pictures of the documentation:
//
//	go test -C kvhttp/browser -run TestEveryState -shots ../../docs/images
//
// With -all it takes every state, on a desktop and a phone, light and dark.
package browser
