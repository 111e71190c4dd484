package dataset

import (
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/arrays"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/idx"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/images"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/interactions"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/language"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/series"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tables"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/tagged"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/text"
)

// These types hold the options of the data formats. Each is documented in the package that reads its format.
type (
	Arrays       = arrays.Arrays
	IDX          = idx.IDX
	Images       = images.Images
	Interactions = interactions.Interactions
	Language     = language.Language
	Series       = series.Series
	CSV          = tables.CSV
	Tagged       = tagged.Tagged
	Text         = text.Text
)

// These types are shared by all formats, and are documented in package core.
type (
	Count      = core.Count
	Error      = core.Error
	Errors     = core.Errors
	Files      = core.Files
	Forecast   = core.Forecast
	Options    = core.Options
	Part       = core.Part
	PartColumn = core.PartColumn
	PartImages = core.PartImages
	PartText   = core.PartText
	Piece      = core.Piece
	Record     = core.Record
	Sentence   = core.Sentence
	Skipped    = core.Skipped
	Tokenizer  = core.Tokenizer
	Tokens     = core.Tokens
	Warning    = core.Warning
	WarningLog = core.WarningLog
	Window     = core.Window
)

// These types belong to a single format, but other packages need them to build or to interpret its records.
type (
	ImageFile     = images.ImageFile
	Pixels        = images.Pixels
	Prompter      = language.Prompter
	SeriesProfile = series.SeriesProfile
	SeriesTargets = series.SeriesTargets
	Output        = tables.Output
)
