package kvprom

import "github.com/hessonite/kv"

const withArchive = "if it knows of an archive"

func hasArchive(s *kv.Status) bool { return s.Archive.Name != "" }

var archiveFamilies = []family{
	{Definition{Topic: "Archive", Name: "hessonite_archive_age_seconds", Type: Gauge,
		Only: withArchive,
		Help: "The age of the last good cut of the continuous backup, or of the archive itself " +
			"while it has none."},
		when(hasArchive, func(s *kv.Status) float64 { return s.Archive.Age.Seconds() })},
	{Definition{Topic: "Archive", Name: "hessonite_archive_warn_after_seconds", Type: Gauge,
		Only: withArchive,
		Help: "The age from which that is a problem: kvarchive.Options.WarnAfter."},
		when(hasArchive, func(s *kv.Status) float64 { return s.Archive.WarnAfter.Seconds() })},
	{Definition{Topic: "Archive", Name: "hessonite_archive_trouble", Type: Gauge,
		Only: withArchive,
		Help: "1 if the archive has lost files, or a check, a drill, a merge or the removal of " +
			"old cuts fails."},
		when(hasArchive,
			func(s *kv.Status) float64 { return float64(min(len(s.Archive.Trouble), 1)) })},
}
