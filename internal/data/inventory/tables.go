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
	// placeholderName matches the name of a competition's sample submission, whose labels are made up.
	placeholderName = regexp.MustCompile(`(?i)(sample|example|gender)[_ -]?submission|submission[_ -]?(sample|example|format)|^submission$`)
	// outputName matches words that indicate the output of an earlier training run, as in eval_results.json.
	outputName = regexp.MustCompile(`\b(result|prediction|pred|metric|score|log|label|output)s?\b`)
	// shardNumber matches the shard number at the end of names such as train-00000-of-00002, train_1 and day7.
	shardNumber = regexp.MustCompile(`([_.-]?)\d+(-of-\d+.*)?$`)
)

// anyShard is the glob pattern for the number of a shard.
const anyShard = "[0-9]*"

// isTable reports whether the name of a file indicates a table or a text corpus.
func isTable(name string) bool {
	return filekind.Holds(name, filekind.Delimited|filekind.Records|filekind.Text|filekind.CoNLL) && !metadataName.MatchString(path.Base(name))
}

// stemOf returns the last element of a path or pattern, without its extension and without a shard number or the
// wildcard for one.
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

// narrowed tightens a glob pattern for numbered shards until it matches only the shards, and no other file such as
// train2_old.csv beside train2.csv. It returns "" if that is impossible. A name that is not a shard pattern is returned
// unchanged.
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

// withShardsJoined sorts file names, and replaces the names that differ only in a shard number with one glob pattern.
func withShardsJoined(files []string) (names []string) {
	shards := map[string][]string{}
	for _, name := range files {
		pattern := shardPattern(name)
		shards[pattern] = append(shards[pattern], name)
	}
	for pattern, files := range shards {
		before, _, _ := strings.Cut(pattern, anyShard)
		// Keep the pattern even for one numbered archive, because the classes of a single archive are found by
		// different rules.
		isPart := filekind.Is(pattern, filekind.Tar) && strings.TrimRight(before, "_.-") != before
		if len(files) == 1 && !isPart {
			pattern = files[0]
		}
		names = append(names, pattern)
	}
	slices.Sort(names)
	return names
}

// entries groups a list of files that all lie below dir, which may be "". It returns the direct children of dir, with
// shards joined into patterns, and the files within each subfolder.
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

// byNames detects splits from the names of the files below dir. Each split is a file, a set of numbered shards or a
// subfolder.
func byNames(dir string, files []string) Layout {
	names, subfolders := entries(dir, files)
	data := filter(names, func(name string) bool { return !isPlaceholder(name) })
	// Descend into a lone subfolder, such as the "data" folder of a Hugging Face dataset.
	if len(data) == 1 && subfolders[data[0]] != nil {
		if l := byNames(data[0], subfolders[data[0]]); len(l.Splits) > 0 || l.Ambiguous != "" || len(names) == 1 {
			l.Unused = append(l.Unused, filter(names, isPlaceholder)...)
			return l
		}
	}

	// If no name at this level indicates a training split, the subfolders may be separate datasets with their own
	// splits. The user must then choose one.
	if len(bySplit(data, func(name string) string { return SplitOf(stemOf(name)) })[Train]) == 0 {
		configurations := filter(data, func(name string) bool {
			if len(data) == 1 || subfolders[name] == nil {
				return false
			}
			l := byNames(name, subfolders[name])
			train := stemOf(l.Splits[Train])
			// Require the name of the training data to say "train". Otherwise a folder with prod.csv and dev.csv would
			// be rejected, although a warning is enough.
			isNamedTrain := SplitOf(train) == Train || isTrainAndValidation(train)
			return len(l.Splits) > 1 && isNamedTrain || l.Ambiguous != ""
		})
		if len(configurations) > 0 {
			return severalConfigurations(configurations)
		}
	}

	joined := withTrainsJoined(names, files)
	// On the Hugging Face Hub, shards are named like NAME-00000-of-00002, and each NAME is a split. Such names count as
	// declared splits.
	l := assign(joined, stemOf, len(subfolders) == 0 && !slices.ContainsFunc(files, lacksShardCount))
	if train := l.Splits[Train]; len(joined) < len(names) && train != "" {
		l.note(suggest.Shortened(withShardsJoined(matching(train, files)))+" are trained on together", "if they are versions of the same data, "+useOnlyOne())
	}
	if train := l.Splits[Train]; len(l.Splits) > 1 && strings.Contains(train, anyShard) && slices.Contains(strings.Fields(subjectOf(stemOf(train))), "fold") {
		return Layout{Ambiguous: "has the folds " + train + "; " + useOnlyOne()}
	}

	// Make sure that each split's shard pattern matches no other file.
	for _, split := range slices.Sorted(maps.Keys(l.Splits)) {
		wide := l.Splits[split]
		l.Splits[split] = narrowed(wide, files)
		if l.Splits[split] == "" {
			return unclear(len(l.Splits) > 1, "has the shards "+wide+", but no pattern selects them without other files; move them into a subfolder named "+split)
		}
	}
	return l
}

func lacksShardCount(name string) bool {
	count, _ := Shards(name)
	return count == 0
}

// endsInKeyword reports whether a file name stem ends in a split keyword, as churnTest does.
func endsInKeyword(stem string) bool { return ExactSplitOf(spaced(stem)) != "" }

// isTrainAndValidation reports whether a file name stem, such as train_val, indicates combined training and validation
// data.
func isTrainAndValidation(stem string) bool {
	return SplitOf(stem) == Validation && SplitOf(wordsOf(stem)[0]) == Train
}

// withTrainsJoined replaces several training files, such as train_jan.csv and train_feb.csv, with one pattern. It does
// so only if the held-out files have plain names such as test.csv.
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

// assign picks one of the given file or folder names for each dataset split, based on keywords such as "train" and
// "test". A keyword alone is enough only if the names are known to be splits, for example from a Hugging Face README.
// Otherwise train_delays.csv and test_drives.csv would be mistaken for splits in a folder that also has bus_delays.csv.
func assign(names []string, stem func(string) string, declared bool) Layout {
	data := filter(names, func(name string) bool { return !isPlaceholder(name) })
	groups := bySplit(data, func(name string) string { return SplitOf(stem(name)) })
	if both := groups[Validation]; len(groups[Train]) == 0 && len(both) == 1 && isTrainAndValidation(stem(both[0])) {
		groups[Train], groups[Validation] = both, nil
	}

	// Find the training data. If no name has a training keyword, a single name without any keyword takes that role.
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
	// In a folder that also has bus.csv, train.csv is just another table and not a split. The exception is a folder
	// with a sample submission, which shows that the data come from a competition.
	case len(data) == len(names) && slices.ContainsFunc(others, alike):
		return besideTrain(trains[0], filter(others, alike), stem)
	}

	// Choose the best name for each held-out split, and list everything else as unused.
	l := Layout{Splits: map[string]string{Train: trains[0]}}
	for split, found := range bySplit(heldOut, func(name string) string { return SplitOf(stem(name)) }) {
		l.Splits[split] = plainest(found, stem)[0]
	}
	if held := filter([]string{l.Splits[Validation], l.Splits[Test]}, func(name string) bool { return name != "" }); guessed && len(held) > 0 {
		l.note("a keyword in the name is the only reason to hold out "+suggest.Shortened(held), "to train on all files, select them with a pattern")
	}
	used := slices.Collect(maps.Values(l.Splits))
	l.Unused = filter(names, func(name string) bool { return !slices.Contains(used, name) })
	return l
}

// besideTrain returns the Layout of a folder that is read as a whole although one file is named like training data. The
// layout has a warning, unless the other files are texts on another subject, such as emma.txt beside night_train.txt.
func besideTrain(train string, others []string, stem func(string) string) Layout {
	others = filter(others, func(name string) bool {
		return !filekind.Holds(name, filekind.Text) || strings.Contains(subjectOf(stem(name)), subjectOf(stem(train)))
	})
	if len(others) == 0 {
		return Layout{}
	}
	return Layout{doubt: "has " + suggest.Shortened(others) + " beside " + train + "; if only " + train + " is for training, use it instead of the folder"}
}

// belongingTo returns those validation and test file names that appear to belong to the same dataset as one of the
// training file names. The last argument is true if every name in the folder has a split keyword, such as "train". The
// second result is true if the match is only a guess.
func belongingTo(trains, heldOut []string, stem func(string) string, allKeyed bool) (names []string, guessed bool) {
	sure := filter(heldOut, func(name string) bool {
		subject := subjectOf(stem(name))
		return slices.ContainsFunc(trains, func(train string) bool {
			return subject == "" || subject == subjectOf(stem(train)) || endsInKeyword(stem(name)) && (allKeyed || endsInKeyword(stem(train)))
		})
	})
	// Do not guess for an archive such as train_station.tar, which may hold the images of one class.
	if len(sure) > 0 || !allKeyed || len(trains) != 1 || filekind.Is(trains[0], filekind.Tar) && !endsInKeyword(stem(trains[0])) {
		return sure, false
	}
	// Guess that similar files belong together, such as test_raw.csv and train_clean.csv.
	return filter(heldOut, func(name string) bool {
		return mayBeAlike(name, trains[0]) && !outputName.MatchString(subjectOf(stem(name)))
	}), true
}

// mayBeAlike reports whether two names have the same file type. A folder, or a file of unknown type, is compatible with
// any type.
func mayBeAlike(a, b string) bool {
	x, y := filekind.Of(filekind.Uncompressed(a)), filekind.Of(filekind.Uncompressed(b))
	return x.Class == y.Class || x.Class == 0 || y.Class == 0
}

// matching returns the files that match a path or a glob pattern.
func matching(pattern string, files []string) []string {
	return filter(files, func(name string) bool { return Matches(pattern, name) })
}

// patternOf returns a path, or a glob pattern with an extension, that matches exactly the files in the first list and
// no other file in the second. It returns "" if it finds none.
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

// finish completes a Layout. For a folder without splits, it lists what will be read. It also warns about training
// files that are named like held-out data.
func (l *Layout) finish(files []string) {
	train := l.Splits[Train]
	// The folder names in the training split's own path have already been checked for split keywords, so look only at
	// the path elements below them. A ** in the pattern may match no folder at all.
	chosen := strings.Count(train, "/")
	below := func(name string) []string { return strings.Split(name, "/")[min(chosen, strings.Count(name, "/")):] }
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
		before, after, isTest := strings.Cut(stemOf(name), Test) // Detect pairs such as xtest and xtrain.
		return isTest && (stems[before+Train+after] || stems[before+"training"+after]) ||
			slices.ContainsFunc(below(name), isHeldOut) && !isTrainAndValidation(stemOf(name))
	})
	if len(suspects) > 0 && l.Ambiguous == "" {
		l.suspect(withShardsJoined(suspects))
	}
}
