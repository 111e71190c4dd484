package filekind

import (
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
)

type list = []string

const recompress = "unpack it, or compress it with gzip or zstd"

// table lists all known file types. The first matching row wins, and the first extension of a class is its default
// extension.
var table = []Kind{
	{Class: Tar, Name: "a tar archive", Extensions: list{".tar", ".tgz", ".tar.gz", ".tar.zst", ".tar.zstd"}, Magic: list{strings.Repeat("?", 257) + "ustar"}, Advice: "unpack it"},
	{Class: Compressed, Name: "gzip", Extensions: list{".gz"}, Magic: list{"\x1f\x8b"}, Unpack: gunzip, Advice: "unpack it"},
	// The second magic sequence matches a zstd "skippable frame". Files that the pzstd tool writes begin with such a
	// frame.
	{Class: Compressed, Name: "zstd", Extensions: list{".zst", ".zstd"}, Magic: list{"\x28\xb5\x2f\xfd", "?\x2a\x4d\x18"}, Unpack: unzstd, Advice: "unpack it"},

	{Class: CSV, Extensions: list{".csv"}},
	{Class: TSV, Extensions: list{".tsv"}},
	{Class: JSONLines, Extensions: list{".jsonl", ".ndjson"}},
	{Class: JSON, Extensions: list{".json"}},
	{Class: Text, Extensions: list{".txt"}},
	{Class: CoNLL, Extensions: list{".conll", ".conll*", ".iob", ".iob2", ".bio", ".bioes", ".iobes"}},
	{Class: Label, Extensions: list{".cls"}},
	{Class: Parquet, Name: "a Parquet file", Extensions: list{".parquet", ".pq"}, Magic: list{"PAR1\x15", "PAR1"}},
	{Class: Array, Name: "a NumPy array", Extensions: list{".npy"}, Magic: list{"\x93NUMPY"}},
	{Class: Workbook, Name: "an Excel workbook", Extensions: list{".xlsx", ".xlsm"}},

	{Class: Image, Name: "JPEG", Extensions: list{".jpg", ".jpeg", ".jpe", ".jfif"}, Magic: list{"\xff\xd8\xff"}},
	{Class: Image, Name: "PNG", Extensions: list{".png"}, Magic: list{"\x89PNG\r\n\x1a\n"}},
	{Class: Image, Name: "GIF", Extensions: list{".gif"}, Magic: list{"GIF87a", "GIF89a"}},
	{Class: Image, Name: "WebP", Extensions: list{".webp"}, Magic: list{"RIFF????WEBP"}},
	{Class: Image, Name: "BMP", Extensions: list{".bmp", ".dib"}, Magic: list{"BM????\x00\x00\x00\x00"}},
	{Class: Image, Name: "TIFF", Extensions: list{".tif", ".tiff"}, Magic: list{"II*\x00", "MM\x00*"}},
	{Class: Image, Name: "PNM", Extensions: list{".ppm", ".pgm", ".pnm"}, Magic: list{"P5\n", "P6\n", "P5 ", "P6 ", "P5\r", "P6\r"}},
	{Class: Image, Name: "HEIC", Extensions: list{".heic", ".heif"}, Magic: list{"????ftyphei", "????ftyphev", "????ftypmif1", "????ftypmsf1"}},
	{Class: Image, Name: "AVIF", Extensions: list{".avif"}, Magic: list{"????ftypavif", "????ftypavis"}},
	{Class: Image, Name: "JPEG XL", Extensions: list{".jxl"}, Magic: list{"\xff\x0a", "\x00\x00\x00\x0cJXL "}},
	{Class: Image, Name: "JPEG 2000", Extensions: list{".jp2"}, Magic: list{"\x00\x00\x00\x0cjP  ", "\xff\x4f\xff\x51"}},
	{Class: Image, Name: "PSD", Extensions: list{".psd"}, Magic: list{"8BPS"}},
	{Class: Image, Name: "SVG", Extensions: list{".svg"}, Magic: list{"<svg"}},
	{Class: Image, Name: "ICO", Magic: list{"\x00\x00\x01\x00"}},
	{Class: Image, Name: "BigTIFF", Magic: list{"II+\x00", "MM\x00+"}},
	{Class: Image, Name: "TGA", Extensions: list{".tga"}},

	{Class: Zip, Name: "a zip archive", Extensions: list{".zip"}, Magic: list{"PK\x03\x04"}, Advice: "unpack it"},
	{Class: Archive, Name: "a 7-Zip archive", Extensions: list{".7z"}, Magic: list{"7z\xbc\xaf"}, Advice: "unpack it"},
	{Class: Archive, Name: "compressed with bzip2", Extensions: list{".tar.bz2"}, Magic: list{"BZh"}, Advice: recompress},
	{Class: Archive, Name: "compressed with xz", Extensions: list{".tar.xz"}, Magic: list{"\xfd7zXZ"}, Advice: recompress},
	{Class: Archive, Extensions: list{".rar", ".tar.lz4"}},

	{Class: Arrow, Name: "an Arrow file", Extensions: list{".arrow"}, Magic: list{"\xff\xff\xff\xff"},
		Advice: "convert it in Python: `datasets.Dataset.from_file(FILE).to_parquet(OUT)`"},
	{Class: Foreign, Name: "an Arrow file", Extensions: list{".feather"}, Magic: list{"ARROW1"},
		Advice: "convert it in Python: `pandas.read_feather(FILE).to_parquet(OUT)`"},
	{Class: Foreign, Name: "an encrypted Parquet file", Magic: list{"PARE"}, Advice: "write it without encryption"},
	{Class: Foreign, Name: "an HDF5 file", Extensions: list{".h5", ".hdf5"}, Magic: list{"\x89HDF"}, Advice: "convert it to Parquet or CSV"},
	{Class: Foreign, Name: "a Python pickle, which lockstep never loads", Extensions: list{".pkl", ".pickle"}, Magic: list{"\x80\x04\x95", "\x80\x05\x95"}, Advice: "save the table as Parquet or CSV"},
	{Class: Foreign, Name: "an SQLite database", Extensions: list{".sqlite"}, Magic: list{"SQLite format 3"}, Advice: "export the table as CSV"},
	{Class: Foreign, Name: "an .xls workbook, an encrypted one, or another old Office document", Extensions: list{".xls"}, Magic: list{"\xd0\xcf\x11\xe0"},
		Advice: "save it as .xlsx without a password, or as CSV"},
	{Class: Foreign, Name: "a spreadsheet in an unsupported format", Extensions: list{".xlsb", ".ods", ".numbers"}, Advice: "save it as .xlsx or CSV"},
	{Class: Foreign, Name: "an archive of NumPy arrays", Extensions: list{".npz"}, Advice: "save the table alone with numpy.save, or write a job with format arrays"},

	{Class: Document, Name: "a PDF document", Extensions: list{".pdf"}, Magic: list{"%PDF"}, Advice: "extract its text into a plain text file"},
	{Class: Document, Name: "a text document", Extensions: list{".docx", ".odt"}, Advice: "save it as plain text in UTF-8"},
	{Class: Document, Extensions: list{".md", ".html", ".py", ".ipynb", ".sh", ".log", ".crc", ".md5", ".sha256"}},
	{Class: Model, Extensions: list{".safetensors", ".onnx"}},
	{Class: Job, Extensions: list{".yaml", ".yml"}},
}

// SystemNames lists the files and folders that operating systems add to folders, other than names that begin with a
// dot.
func SystemNames() []string {
	return []string{"__MACOSX", "@eaDir", "#recycle", "$RECYCLE.BIN", "Thumbs.db"}
}

// UploadedModels is the top-level folder of an upload that holds its models from the Hugging Face Hub. It counts as
// hidden, so that a job whose data are the whole upload does not read the models' files.
const UploadedModels = "@@hub"

// IsHidden reports whether any element of a slash-separated path is a hidden or system name, such as .git or __MACOSX.
func IsHidden(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if strings.HasPrefix(part, ".") && part != "." || part == UploadedModels || slices.Contains(SystemNames(), part) {
			return true
		}
	}
	return false
}

var hiddenAmongTables = regexp.MustCompile(`(?is)^(\..*|_[^=]*|~\$.*|.*~|@eaDir|Thumbs\.db|desktop\.ini)$`)

// IsHiddenAmongTables reports whether one path element should be skipped in a folder of tables, where Spark leaves
// marker files and Office leaves lock files. The rule does not suit images, because there a folder such as _background_
// is a class.
func IsHiddenAmongTables(name string) bool {
	return name == UploadedModels || hiddenAmongTables.MatchString(name)
}

// ImageSuffixes returns the extensions to try when looking for an image file by its id, the most likely first.
func ImageSuffixes() []string {
	return []string{".jpg", ".png", ".jpeg", ".tif", ".tiff", ".bmp", ".webp", ".JPG", ".JPEG"}
}

// IsImageOfFirstDecoder reports whether the file name has one of the extensions that release 0.1 recognized as images.
func IsImageOfFirstDecoder(name string) bool {
	return slices.Contains(list{".jpg", ".jpeg", ".png"}, unicode15.ToLower(path.Ext(name)))
}
