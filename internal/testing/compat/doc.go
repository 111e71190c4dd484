// Package compat has the tests that compare today's code with the last release. They check that the messages of the two
// releases are compatible, that stored jobs keep their meaning, and that everything in the release's manual still works.
//
// `make record` replaces the files in testdata with those of a new release.
package compat
