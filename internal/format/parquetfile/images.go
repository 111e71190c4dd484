package parquetfile

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Images reads a file with an image and a class in each row, as Hugging Face's datasets library writes it.
// Its functions read one column each, from the first row on, and return io.EOF after the last. Use only one of them.
type Images struct {
	Rows int64
	// NextFile returns an image file, which is valid until the next call. It is empty if the row has only a path.
	NextFile func() ([]byte, error)
	// NextClass returns the name of a class, or "" for a row without one. It fails unless exactly one column has classes.
	NextClass func() (string, error)
}

// OpenImages finds the column of images: a struct of bytes and path, or binary data named image.
func OpenImages(file io.ReaderAt, size int64) (*Images, error) {
	r, err := Open(file, size)
	if err != nil {
		return nil, err
	}
	if err := r.ApplyFeatures(); err != nil {
		return nil, err
	}

	image, err := r.chooseColumn("images", func(n *node) bool { return n.isImage }, "image", "img", "image.bytes", "img.bytes")
	if err != nil {
		return nil, err
	}
	if leaf := image.leaves[0]; !image.isImage && !image.isBytes(image.Name()) {
		return nil, fmt.Errorf("column %q does not hold image files", leaf.name)
	}
	class, classErr := r.chooseColumn("classes", func(n *node) bool { return n.classes != nil }, "label", "labels", "class", "cls")
	if classErr == nil && (!class.Leaf() || !class.leaves[0].isInteger && !class.leaves[0].isText) {
		classErr = fmt.Errorf("column %q has neither names nor integers; %s", class.Name(), readAsTable)
	}

	images := &Images{Rows: r.Rows()}
	images.NextFile = func() (file []byte, err error) {
		err = r.inNextRow(image.leaves[0], func(l *leaf) { file = l.take().ByteArray() })
		return file, err
	}
	images.NextClass = func() (name string, err error) {
		if classErr != nil {
			return "", classErr
		}
		err = r.inNextRow(class.leaves[0], func(l *leaf) {
			if v := l.take(); !v.IsNull() {
				name = strings.TrimSpace(string(l.append(nil, v)))
			}
		})
		return name, err
	}
	return images, nil
}

const readAsTable = "read it as a table, with the column to predict as its target"

// chooseColumn returns the only column with a usual name, or else the only one that the metadata declare. Lists do not count.
func (r *Reader) chooseColumn(what string, isDeclared func(*node) bool, usual ...string) (*node, error) {
	var declared, named []*node
	for i, n := range r.columns {
		if isDeclared(n) && !r.IsList(i) {
			declared = append(declared, n)
		}
		if slices.Contains(usual, r.names[i]) && !r.IsList(i) {
			named = append(named, n)
		}
	}

	switch {
	case len(named) == 1:
		return named[0], nil
	case len(declared) == 1:
		return declared[0], nil
	case len(declared)+len(named) == 0:
		return nil, fmt.Errorf("has no column of %s among %.200s; %s", what, strings.Join(r.names, ", "), readAsTable)
	}
	return nil, fmt.Errorf("has several columns of %s among %.200s; %s", what, strings.Join(r.names, ", "), readAsTable)
}

// inNextRow calls take, which must take one value of the leaf. No other column is read.
func (r *Reader) inNextRow(l *leaf, take func(*leaf)) (err error) {
	defer recoverCorrupt(&err)
	r.only = l
	if err := r.beginRow(); err != nil {
		return err
	}

	if r.err == nil {
		take(l)
	}
	r.left--
	if r.err != nil {
		return corrupt(r.err)
	}
	return nil
}
