// Docgen writes the generated parts of the pages in docs/reference/job, and of docs/reference/data.md. These parts list
// every field of a job file, and come from the same tables that drive the job file parser. Text outside the markers
//
//	<!-- begin NAME -->
//	<!-- end NAME -->
//
// is kept. A test of this package fails when a page is out of date.
package main

//go:generate go run . ../../../docs/reference/job

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "docgen:", err)
		os.Exit(1)
	}
}

// run updates the pages in the directory given as the only argument.
func run(args []string) error {
	if len(args) != 1 {
		return fmt.Errorf("usage: docgen docs/reference/job")
	}
	for name, blocks := range pages() {
		path := filepath.Join(args[0], name)
		text, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if text, err = fill(text, blocks); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if err := os.WriteFile(path, text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// fill replaces the text between the begin and end markers of each block. A marker without a block, or a block without
// a marker, is an error.
func fill(text []byte, blocks []block) ([]byte, error) {
	for _, b := range blocks {
		begin, end := []byte("<!-- begin "+b.name+" -->\n"), []byte("<!-- end "+b.name+" -->\n")
		i, j := bytes.Index(text, begin), bytes.Index(text, end)
		if i < 0 || j < i {
			return nil, fmt.Errorf("no place for %s: expected a line %q and after it %q", b.name, begin, end)
		}
		var out bytes.Buffer
		out.Write(text[:i+len(begin)])
		out.WriteString("\n" + strings.TrimSpace(b.text) + "\n\n")
		out.Write(text[j:])
		text = out.Bytes()
	}
	if n := bytes.Count(text, []byte("<!-- begin ")); n != len(blocks) {
		return nil, fmt.Errorf("%d markers for %d blocks", n, len(blocks))
	}
	return text, nil
}
