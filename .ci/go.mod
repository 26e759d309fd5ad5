// This file also keeps the folder out of the root module, which every user downloads.
module ci

go 1.26.0

require golang.org/x/mod v0.42.0
