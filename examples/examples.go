// Package examples embeds the example jobs, so that `lockstep demo` and `lockstep example` work wherever the program is
// copied.
//
// Every folder with a job.yaml is an example. Its README.md explains it, and its data paths are relative to the folder.
// Most examples need a public dataset, which `lockstep example` downloads. Some have their data in the subfolder data,
// which is embedded too.
package examples

import (
	"bytes"
	"embed"
	"fmt"
	"io/fs"
	"strings"
)

//go:embed */job.yaml */README.md */*.png digits/data intents-small/data orders/data orders/*.py tool-calls/data tool-calls/*.py
var files embed.FS

// Example describes an example.
type Example struct {
	Name string `json:"name"`
	// Summary describes in a few words what the example trains.
	Summary string `json:"summary"`
	// Data reports whether the example includes its data.
	Data bool `json:"data"`
}

// List returns all examples, sorted by name.
func List() ([]Example, error) {
	jobs, err := fs.Glob(files, "*/job.yaml")
	if err != nil {
		return nil, err
	}
	var out []Example
	for _, path := range jobs {
		name, _, _ := strings.Cut(path, "/")
		text, err := files.ReadFile(name + "/README.md")
		if err != nil {
			return nil, fmt.Errorf("example %s: %w", name, err)
		}
		title, _, _ := bytes.Cut(text, []byte("\n"))
		_, summary, _ := strings.Cut(string(title), ": ")
		_, err = fs.Stat(files, name+"/data")
		out = append(out, Example{Name: name, Summary: summary, Data: err == nil})
	}
	return out, nil
}

// Files returns the files of an example: job.yaml, README.md, images, and data if it
// includes them.
func Files(name string) (fs.FS, error) { return fs.Sub(files, name) }
