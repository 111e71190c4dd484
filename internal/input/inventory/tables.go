package inventory

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

var (
	metadataName = regexp.MustCompile(`(?i)^(_|readme|licen[sc]e|dataset_(infos?|dict)\.)`)
	// placeholderName matches the example of a competition's answers, whose labels are made up.
	placeholderName = regexp.MustCompile(`(?i)(sample|example|gender)[_ -]?submission|submission[_ -]?(sample|example|format)|^submission$`)
	// outputName matches the words of what an earlier training has written, such as eval_results.json.
	outputName = regexp.MustCompile(`\b(result|prediction|pred|metric|score|log|label|output)s?\b`)
	// shardNumber matches the ends of train-00000-of-00002, train_1 and day7.
	shardNumber = regexp.MustCompile(`([_.-]?)\d+(-of-\d+.*)?$`)
)

// anyShard is the glob pattern for the number of a shard.
const anyShard = "[0-9]*"

// isTable reports whether a file is a table or a text by its name.
func isTable(name string) bool {
	return filekind.Holds(name, filekind.Delimited|filekind.Records|filekind.Text|filekind.CoNLL) && !metadataName.MatchString(path.Base(name))
}

// stemOf returns the last element of a path or a pattern without its extension and the number or wildcard of its shards.
func stemOf(name string) string {
	stem := strings.TrimSuffix(strings.TrimSuffix(path.Base(name), filekind.Extension(name)), anyShard)
	return strings.TrimRight(shardNumber.ReplaceAllString(stem, ""), "_.-")
}

func isPlaceholder(name string) bool {
	return placeholderName.MatchString(stemOf(name)) && !filekind.Holds(name, filekind.Text)
}

func shardPattern(name string) string {
	extension := filekind.Extension(name)
	return shardNumber.ReplaceAllString(strings.TrimSuffix(name, extension), "${1}"+anyShard) + extension
}

// narrowed returns a pattern of shards that matches no other file, such as train2_old.csv beside train2.csv, or "". Other names stay.
func narrowed(pattern string, files []string) string {
	own := filter(files, func(name string) bool { return shardPattern(name) == pattern })
	before, after, isPattern := strings.Cut(pattern, anyShard)
	if !isPattern || len(own) == 0 {
		return pattern
	}

	for _, number := range []string{anyShard, strings.Repeat("[0-9]", len(own[0])-len(before)-len(after)), "*[0-9]"} {
		if slices.Equal(matching(before+number+after, files), own) {
			return before + number + after
		}
	}
	return ""
}

// withShardsJoined returns files in order, with one pattern for those that differ only in their number.
func withShardsJoined(files []string) (names []string) {
	shards := map[string][]string{}
	for _, name := range files {
		pattern := shardPattern(name)
		shards[pattern] = append(shards[pattern], name)
	}
	for pattern, files := range shards {
		before, _, _ := strings.Cut(pattern, anyShard)
		isPart := filekind.Is(pattern, filekind.Tar) && strings.TrimRight(before, "_.-") != before // a single archive has other rules for classes
		if len(files) == 1 && !isPart {
			pattern = files[0]
		}
		names = append(names, pattern)
	}
	slices.Sort(names)
	return names
}

// entries returns the paths of what lies directly in dir, and the files of its subfolders. All files lie below dir, which may be "".
func entries(dir string, files []string) (names []string, subfolders map[string][]string) {
	subfolders = map[string][]string{}
	for _, name := range files {
		if first, _, isDeeper := strings.Cut(strings.TrimPrefix(name[len(dir):], "/"), "/"); isDeeper {
			subfolders[path.Join(dir, first)] = append(subfolders[path.Join(dir, first)], name)
		} else {
			names = append(names, name)
		}
	}
	return slices.Sorted(slices.Values(slices.AppendSeq(withShardsJoined(names), maps.Keys(subfolders)))), subfolders
}

// byNames returns the splits that the names of the files below dir show. Each is a file, numbered shards or a subfolder.
func byNames(dir string, files []string) Layout {
	names, subfolders := entries(dir, files)
	data := filter(names, func(name string) bool { return !isPlaceholder(name) })
	if len(data) == 1 && subfolders[data[0]] != nil { // such as the folder data of a Hugging Face dataset
		if l := byNames(data[0], subfolders[data[0]]); len(l.Splits) > 0 || l.Ambiguous != "" || len(names) == 1 {
			l.Unused = append(l.Unused, filter(names, isPlaceholder)...)
			return l
		}
	}

	if len(bySplit(data, func(name string) string { return SplitOf(stemOf(name)) })[Train]) == 0 {
		configurations := filter(data, func(name string) bool {
			if len(data) == 1 || subfolders[name] == nil {
				return false
			}
			l := byNames(name, subfolders[name])
			train := stemOf(l.Splits[Train])
			isNamedTrain := SplitOf(train) == Train || isTrainAndValidation(train) // prod.csv beside dev.csv only gets a warning
			return len(l.Splits) > 1 && isNamedTrain || l.Ambiguous != ""
		})
		if len(configurations) > 0 {
			return severalConfigurations(configurations)
		}
	}

	joined := withTrainsJoined(names, files)
	l := assign(joined, stemOf, len(subfolders) == 0 && !slices.ContainsFunc(files, lacksShardCount)) // on the Hub, each name of such shards is a split
	if train := l.Splits[Train]; len(joined) < len(names) && train != "" {
		l.note(suggest.Shortened(withShardsJoined(matching(train, files)))+" are trained on together", "if they are versions of the same data, name one instead of the folder, and the test data with --test")
	}
	if train := l.Splits[Train]; len(l.Splits) > 1 && strings.Contains(train, anyShard) && slices.Contains(strings.Fields(subjectOf(stemOf(train))), "fold") {
		return Layout{Ambiguous: "has the folds " + train + "; name one of them instead of the folder, and its test data with --test"}
	}
	for _, split := range slices.Sorted(maps.Keys(l.Splits)) {
		wide := l.Splits[split]
		if l.Splits[split] = narrowed(wide, files); l.Splits[split] == "" {
			return unclear(len(l.Splits) > 1, "has the shards "+wide+", which no pattern tells from other files; move them into a subfolder "+split)
		}
	}
	return l
}

func lacksShardCount(name string) bool {
	count, _ := Shards(name)
	return count == 0
}

// endsInKeyword reports whether a stem ends in its keyword, as churnTest does.
func endsInKeyword(stem string) bool { return ExactSplitOf(spaced(stem)) != "" }

// isTrainAndValidation reports whether a stem is like train_val.
func isTrainAndValidation(stem string) bool {
	return SplitOf(stem) == Validation && SplitOf(wordsOf(stem)[0]) == Train
}

// withTrainsJoined returns names with one pattern for train_jan.csv and train_feb.csv, if the held-out names say nothing but their split.
func withTrainsJoined(names, files []string) []string {
	groups := bySplit(names, func(name string) string { return SplitOf(stemOf(name)) })
	trains, heldOut := groups[Train], slices.Concat(groups[Validation], groups[Test])
	isExact := func(name string) bool { return endsInKeyword(stemOf(name)) }
	hasSubject := func(name string) bool { return subjectOf(stemOf(name)) != "" }
	if len(trains) < 2 || len(heldOut) == 0 || slices.ContainsFunc(trains, isExact) || slices.ContainsFunc(heldOut, hasSubject) {
		return names
	}

	pattern := patternOf(filter(files, func(file string) bool {
		return slices.Contains(trains, file) || slices.Contains(trains, shardPattern(file))
	}), files)
	if SplitOf(stemOf(pattern)) != Train || len(filter(trains, func(name string) bool { return Matches(pattern, name) })) < len(trains) {
		return names
	}
	return append(filter(names, func(name string) bool { return !slices.Contains(trains, name) }), pattern)
}

// assign gives each split one of some names, by their stems. Unless a card has declared these as splits, a keyword alone
// proves nothing: beside bus_delays.csv, train_delays.csv and test_drives.csv are other things.
func assign(names []string, stem func(string) string, declared bool) Layout {
	data := filter(names, func(name string) bool { return !isPlaceholder(name) })
	groups := bySplit(data, func(name string) string { return SplitOf(stem(name)) })
	if both := groups[Validation]; len(groups[Train]) == 0 && len(both) == 1 && isTrainAndValidation(stem(both[0])) {
		groups[Train], groups[Validation] = both, nil
	}
	trains, others := plainest(groups[Train], stem), groups[""]
	if len(trains) == 0 && len(others) == 1 && len(names) > 1 {
		trains, others = others, nil
	}

	heldOut := slices.Concat(groups[Validation], groups[Test])
	guessed := false
	if !declared {
		heldOut, guessed = belongingTo(trains, heldOut, stem, len(groups[""]) == 0)
	}

	alike := func(name string) bool { return mayBeAlike(name, trains[0]) }
	switch {
	case len(trains) > 1 && len(heldOut) > 0:
		return severalTrains(trains)
	case len(trains) != 1:
		return Layout{}
	case len(heldOut) > 0, len(data) == 1, declared && len(groups[Train]) == 1:
	case !endsInKeyword(stem(trains[0])) || len(groups[Train]) > 1:
		return Layout{}
	case len(data) == len(names) && slices.ContainsFunc(others, alike): // train.csv is one of the tables beside bus.csv, unless this is a competition
		return besideTrain(trains[0], filter(others, alike), stem)
	}

	l := Layout{Splits: map[string]string{Train: trains[0]}}
	for split, found := range bySplit(heldOut, func(name string) string { return SplitOf(stem(name)) }) {
		l.Splits[split] = plainest(found, stem)[0]
	}
	if held := filter([]string{l.Splits[Validation], l.Splits[Test]}, func(name string) bool { return name != "" }); guessed && len(held) > 0 {
		l.note("only a keyword says to hold out "+suggest.Shortened(held), "to train on all files, name them by a pattern")
	}
	used := slices.Collect(maps.Values(l.Splits))
	l.Unused = filter(names, func(name string) bool { return !slices.Contains(used, name) })
	return l
}

// besideTrain returns the layout of a folder that is read as a whole, although one name is for training. It has
// no doubt if the others are texts about something else, as emma.txt is beside night_train.txt.
func besideTrain(train string, others []string, stem func(string) string) Layout {
	others = filter(others, func(name string) bool {
		return !filekind.Holds(name, filekind.Text) || strings.Contains(subjectOf(stem(name)), subjectOf(stem(train)))
	})
	if len(others) == 0 {
		return Layout{}
	}
	return Layout{doubt: "has " + suggest.Shortened(others) + " beside " + train + "; if only " + train + " is for training, name it instead of the folder"}
}

// belongingTo returns those held-out names that go with a training name. allKeyed says that the folder has no name without a keyword.
func belongingTo(trains, heldOut []string, stem func(string) string, allKeyed bool) (names []string, guessed bool) {
	sure := filter(heldOut, func(name string) bool {
		subject := subjectOf(stem(name))
		return slices.ContainsFunc(trains, func(train string) bool {
			return subject == "" || subject == subjectOf(stem(train)) || endsInKeyword(stem(name)) && (allKeyed || endsInKeyword(stem(train)))
		})
	})
	if len(sure) > 0 || !allKeyed || len(trains) != 1 || filekind.Is(trains[0], filekind.Tar) && !endsInKeyword(stem(trains[0])) { // train_station.tar is a class
		return sure, false
	}
	return filter(heldOut, func(name string) bool { // such as test_raw.csv beside train_clean.csv
		return mayBeAlike(name, trains[0]) && !outputName.MatchString(subjectOf(stem(name)))
	}), true
}

// mayBeAlike reports whether two files have one kind, or one of them is a folder.
func mayBeAlike(a, b string) bool {
	x, y := filekind.Of(filekind.Uncompressed(a)), filekind.Of(filekind.Uncompressed(b))
	return x.Class == y.Class || x.Class == 0 || y.Class == 0
}

// matching returns the files of a path or a pattern.
func matching(pattern string, files []string) []string {
	return filter(files, func(name string) bool { return Matches(pattern, name) })
}

// patternOf returns a path or a pattern with an extension that stands for just some of all files, or "".
func patternOf(some, all []string) string {
	joined := withShardsJoined(some)
	if len(some) < 2 {
		return strings.Join(joined, "")
	}

	prefix, extension := strings.ToValidUTF8(commonPrefix(some), ""), filekind.Extension(some[0])
	dir, _ := path.Split(prefix)
	for _, pattern := range []string{dir + "*" + extension, joined[0], strings.TrimRight(prefix, "0123456789") + "*" + extension, dir + "**/*" + extension} {
		if slices.Equal(matching(pattern, all), some) {
			return pattern
		}
	}
	return ""
}

// finish lists what is read of a folder without splits, and warns of training files that are named as other data.
func (l *Layout) finish(files []string) {
	train := l.Splits[Train]
	chosen := strings.Count(train, "/")                                                                             // the folders on the way to the split have been judged
	below := func(name string) []string { return strings.Split(name, "/")[min(chosen, strings.Count(name, "/")):] } // ** may match no folder
	files = filter(matching(train, files), func(name string) bool { return !slices.ContainsFunc(below(name), filekind.IsHiddenAmongTables) })
	if train == "" {
		dir, _ := path.Split(commonPrefix(files))
		l.Whole, _ = entries(strings.TrimSuffix(dir, "/"), files)
	}

	l.placeholders = filter(files, isPlaceholder)
	stems := map[string]bool{}
	for _, name := range files {
		stems[stemOf(name)] = true
	}
	suspects := filter(files, func(name string) bool {
		before, after, isTest := strings.Cut(stemOf(name), Test) // xtest beside xtrain
		return isTest && (stems[before+Train+after] || stems[before+"training"+after]) ||
			slices.ContainsFunc(below(name), isHeldOut) && !isTrainAndValidation(stemOf(name))
	})
	if len(suspects) > 0 && l.Ambiguous == "" {
		l.suspect(withShardsJoined(suspects))
	}
}
