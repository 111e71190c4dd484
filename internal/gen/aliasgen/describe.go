package main

import (
	"fmt"
	"go/ast"
	"go/doc"
	"go/format"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// documented holds the documentation of a package's exported declarations.
type documented struct {
	doc   *doc.Package
	files *token.FileSet
}

func readPackage(dir string) (documented, error) {
	names, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		return documented{}, err
	}
	p := documented{files: token.NewFileSet()}
	var files []*ast.File
	for _, name := range names {
		f, err := parser.ParseFile(p.files, name, nil, parser.ParseComments)
		if err != nil {
			return p, err
		}
		files = append(files, f)
	}
	p.doc, err = doc.NewFromFiles(p.files, files, dir)
	return p, err
}

// describe returns a comment with the documentation of a type, its definition and its methods.
func (p documented) describe(name string) (string, error) {
	i := slices.IndexFunc(p.doc.Types, func(t *doc.Type) bool { return t.Name == name })
	if i < 0 {
		return "", fmt.Errorf("%s has no type %s", p.doc.ImportPath, name)
	}
	t := p.doc.Types[i]
	var code strings.Builder
	if err := format.Node(&code, p.files, t.Decl); err != nil {
		return "", err
	}
	for _, m := range t.Methods {
		code.WriteString("\n\n" + prefixLines("// ", m.Doc))
		if err := format.Node(&code, p.files, m.Decl); err != nil {
			return "", err
		}
	}
	return prefixLines("// ", t.Doc) + "//\n" + prefixLines("//\t", code.String()), nil
}

func prefixLines(prefix, text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimRight(prefix+line, " \t\n") + "\n")
	}
	return b.String()
}
