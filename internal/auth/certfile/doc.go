// Package certfile reads certificates and private keys from files, in the forms in which people and
// their tools save them. While a program runs, it reads changed files again.
//
// PEM files can have any line ends, and white space or other text around the blocks. Package textfile
// decodes them, so they can be in UTF-8, or in UTF-16 with a byte-order mark. DER files work too.
//
// A file is an error if any part of it cannot be read. If an authority were dropped silently, that
// would show much later, when peers are refused.
package certfile
