package kvprom

import "github.com/hessonite/kv"

const withArchive = "once kvarchive.Run was called"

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
}
