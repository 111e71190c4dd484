// Package filekind detects the type of a file from its name or its first bytes. A single table holds the extensions,
// magic bytes and compression formats of all data files, and a test in internal/testing/arch keeps them out of other
// packages. Python and the web UI get their copies from internal/gen/kindgen.
//
// A job file can refer to a whole folder, so recognizing more files can change what an existing job reads. Add an
// extension only for files that were rejected before.
package filekind

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

// Class is a bit set of file types. Types that are read in the same way share a bit. Combine classes with |.
type Class uint32

// These are the classes of files. Zip and the classes after it are recognized, but cannot be read as data.
const (
	CSV Class = 1 << iota
	TSV
	JSON
	JSONLines
	Parquet
	Workbook
	Array
	Text
	CoNLL
	Image
	Label // the class label of an image in a WebDataset archive
	Tar
	Compressed
	Zip
	Archive
	Arrow
	Foreign
	Document
	Model
	Job

	Delimited = CSV | TSV
	AnyJSON   = JSON | JSONLines
	// Records covers the files that always consist of records, and never of continuous text.
	Records = AnyJSON | Parquet | Workbook
	// Part covers the container files, each of which can hold many images of a dataset.
	Part = Tar | Parquet
)

// Kind describes one file type. The zero value stands for an unknown type.
type Kind struct {
	Class Class
	// Name is the name of the format for images and compressed files. For other types it is a phrase that completes
	// "the file is".
	Name string
	// Extensions lists the file name extensions in lower case. A trailing * matches the rest of an extension.
	Extensions []string
	// Magic lists the byte sequences with which such a file can begin. A ? matches any byte.
	Magic []string
	// Unpack, if not nil, returns a reader of the decompressed content, given the file and its size in bytes. It uses
	// bounded memory and starts no goroutine.
	Unpack func(file io.Reader, size int64) (io.Reader, error)
	// Advice tells the user what to do if a file of this type is given where text is expected. The placeholder FILE
	// stands for the quoted file name, and OUT for the quoted name of a Parquet copy.
	Advice string
}

// Register adds a file type to the table of known types. It is meant for tests, which must call it before they start
// any goroutine.
func Register(k Kind) { table = append(table, k) }

// Is reports whether this file type is among the types in the bit set c.
func (k Kind) Is(c Class) bool { return k.Class&c != 0 }

// Extensions returns the file name extensions of all file types in c, the most common extension first.
func (c Class) Extensions() (all []string) {
	for _, k := range table {
		if k.Is(c) {
			all = append(all, k.Extensions...)
		}
	}
	return all
}

// Extension returns the most common file name extension of the file types in c.
func (c Class) Extension() string { return c.Extensions()[0] }

// Of returns the file type that the extension of a file name or glob pattern indicates. Case is ignored.
func Of(name string) Kind {
	name = unicode15.ToLower(name)
	last := path.Ext(name)
	for i := range table {
		for _, extension := range table[i].Extensions {
			if prefix, open := strings.CutSuffix(extension, "*"); strings.HasSuffix(name, extension) || open && strings.HasPrefix(last, prefix) {
				return table[i]
			}
		}
	}
	return Kind{}
}

// Is reports whether the extension of a file name indicates one of the file types in c.
func Is(name string, c Class) bool { return Of(name).Is(c) }

// Holds reports whether a file name indicates one of the file types in c, ignoring a compression extension such as .gz.
func Holds(name string, c Class) bool { return Is(Uncompressed(name), c) }

// Uncompressed returns a file name without its compression extension, such as .gz.
func Uncompressed(name string) string {
	if extension := path.Ext(name); Is(extension, Compressed) {
		return strings.TrimSuffix(name, extension)
	}
	return name
}

// Extension returns the extension of a file name together with any compression extension, as in .csv.gz. It returns ""
// for an unknown file type.
func Extension(name string) string {
	plain := Uncompressed(name)
	if Of(plain).Class == 0 {
		return ""
	}
	return name[len(plain)-len(path.Ext(plain)):]
}

// HeadBytes is the number of leading bytes that suffice to detect any file type. ImageBytes suffices for images and
// compressed files.
const (
	HeadBytes  = 512
	ImageBytes = 16
)

// Sniff detects the type of a file from its first bytes. The second argument is the set of file types to consider.
func Sniff[Bytes string | []byte](head Bytes, among Class) Kind {
	start := string(head[:min(len(head), HeadBytes)])
	for i := range table {
		k := &table[i]
		if k.Is(among) && slices.ContainsFunc(k.Magic, func(magic string) bool { return k.begins(start, magic) }) {
			return *k
		}
	}
	return Kind{}
}

// begins reports whether the head of a file matches a magic byte sequence. A text file could start with the same
// letters by chance. A printable sequence therefore counts only if the head also has control characters, or if the type
// is an image, where no text is expected.
func (k *Kind) begins(head, magic string) bool {
	if len(head) < len(magic) {
		return false
	}
	for i := range len(magic) {
		if magic[i] != '?' && magic[i] != head[i] {
			return false
		}
	}
	return k.Is(Image) || hasControls(head) || strings.ContainsFunc(magic, func(r rune) bool { return r < ' ' || r > '~' })
}

func hasControls(head string) bool {
	return strings.ContainsFunc(head, func(r rune) bool { return r < '\a' })
}

// Packing detects whether a file is compressed. It returns the file's Kind if that has an Unpack function, and the zero
// Kind otherwise.
func Packing(file io.ReaderAt) (Kind, error) {
	var head [ImageBytes]byte
	n, err := file.ReadAt(head[:], 0)
	if err != nil && err != io.EOF {
		return Kind{}, err
	}
	if k := Sniff(head[:n], ^Image); k.Unpack != nil {
		return k, nil
	}
	return Kind{}, nil
}

// CheckText returns an error if the first bytes of a file show that it is binary and not text. The caller should put
// the file name in front of the message.
func CheckText(name, head string) error {
	k := Sniff(head, ^Class(0))
	// Many formats are zip archives, so the extension gives more specific advice.
	if named := Of(Uncompressed(name)); k.Is(Zip) && named.Advice != "" {
		k = named
	}

	switch {
	case !hasControls(head), k.Class == 0 && !isBinary(head):
		return nil
	case k.Class == 0:
		return fmt.Errorf("the file is binary, not text (it begins with %.16q); convert it to text, CSV, JSON Lines or Parquet", head)
	case k.Is(Image):
		return fmt.Errorf("the file is an image (%s), not text; to train on images, name a folder with a subfolder of images for each class", k.Name)
	case k.Advice == "":
		return fmt.Errorf("the file is %s; read it with %s", k.Name, remedy.Set("data.format", "table"))
	}
	return fmt.Errorf("the file is %s; %s", k.Name, k.AdviceFor(name))
}

// AdviceFor returns the Advice with its placeholders filled in for the given file name.
func (k Kind) AdviceFor(name string) string {
	out := strings.TrimSuffix(name, Extension(name)) + Parquet.Extension()
	return strings.NewReplacer("FILE", strconv.Quote(name), "OUT", strconv.Quote(out)).Replace(k.Advice)
}

// isBinary reports whether the head of a file shows two signs of binary data: a pair of NUL bytes at an even offset,
// and at least three different control characters. One sign is not enough. UTF-16 text can contain bytes of any value,
// and database exports may pad their fields with NULs or separate them with \x01.
func isBinary(head string) bool {
	const minControls = 3
	hasNUL, controls := false, map[byte]bool{}
	for i := range len(head) {
		hasNUL = hasNUL || i%2 == 1 && head[i-1:i+1] == "\x00\x00"
		if b := head[i]; b != 0 && b < ' ' && (b < '\t' || b > '\r') {
			controls[b] = true
		}
	}
	return hasNUL && len(controls) >= minControls
}

// TableGrowth returns the factor by which a table file may grow when it is encoded into shards, the binary files that
// training reads. It returns 0 for the file types whose rows are left out of disk space estimates.
func TableGrowth(name string) float64 {
	switch {
	case Is(name, Delimited):
		return 4 // A cell takes at least 1 byte in the file, and 4 bytes in a shard.
	case Is(name, Parquet), Holds(name, Delimited):
		return 99 // A compressed cell has no minimum size, so assume a large factor.
	}
	return 0
}
