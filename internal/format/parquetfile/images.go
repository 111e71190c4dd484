package parquetfile

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// Images reads a Parquet file that has an image and a class in each row, as Hugging Face's datasets library writes it.
// NextFile and NextClass each read one column from the first row onward, and return io.EOF after the last row. They
// share one row position, so use only one of the two.
type Images struct {
	Rows int64
	// NextFile returns the bytes of the next row's image file, which are valid until the next call. They are empty if
	// the row has only a path.
	NextFile func() ([]byte, error)
	// NextClass returns the next row's class name, or "" if the row has no class. It fails unless exactly one column
	// holds classes.
	NextClass func() (string, error)
}

// OpenImages opens a Parquet file of images. The image column is either a struct with the members bytes and path, or a
// binary column with a name such as "image".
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
		classErr = fmt.Errorf("column %q holds neither class names nor integers; %s", class.Name(), readAsTable)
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

const readAsTable = "read the file as a table, with the column to predict as its target"

// chooseColumn finds the column that holds the images or the classes. It prefers the only column that has one of the
// usual names, and otherwise takes the only column that the metadata declares as such. It ignores columns of lists.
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
		return nil, fmt.Errorf("has no column of %s (its columns are %.200s); %s", what, strings.Join(r.names, ", "), readAsTable)
	}
	return nil, fmt.Errorf("has several columns that could hold the %s (its columns are %.200s); %s", what, strings.Join(r.names, ", "), readAsTable)
}

// inNextRow advances by one row while reading only a single column. The callback must consume exactly one value from
// that column.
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
