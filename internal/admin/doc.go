// Package admin holds what kvctl, kvhttp.Admin and kvhost share: the messages, and the way in which
// a host adds itself to the handler.
//
// An order takes two requests. "POST check" changes nothing, and explains what would happen. Its
// answer has a digest of the facts behind that. "POST run" brings the digest back. The handler
// checks again, and acts only if the digest is the same. So it keeps no state between the two.
package admin
