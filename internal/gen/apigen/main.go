// Apigen prints a Go program that uses every exported name of the module in the current directory, with its exact type.
// The script .ci/api compiles that program against later versions of the module. If it still compiles, the API is
// backward compatible, even if types have moved to other packages.
package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"log"
	"os"
	"os/exec"
	"strings"
)

func main() {
	packages, err := publicPackages()
	if err != nil {
		log.Fatal(err)
	}
	text, err := program(packages)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := os.Stdout.Write(text); err != nil {
		log.Fatal(err)
	}
}

// publicPackages returns the packages of the module that other modules can import.
func publicPackages() ([]*types.Package, error) {
	list := exec.Command("go", "list", "-export", "-deps", "-f", "{{.ImportPath}}\t{{.Export}}\t{{and (not .DepOnly) (ne .Name `main`)}}", "./...")
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	files := map[string]string{}
	loader := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(files[path]) })
	var packages []*types.Package
	for line := range strings.Lines(string(out)) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		files[f[0]] = f[1]
		if f[2] != "true" || f[1] == "" || isInternal(f[0]) {
			continue
		}
		p, err := loader.Import(f[0])
		if err != nil {
			return nil, err
		}
		packages = append(packages, p)
	}
	return packages, nil
}

func isInternal(path string) bool { return strings.Contains(path+"/", "/internal/") }
