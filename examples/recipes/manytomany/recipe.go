package main

import (
	"github.com/hessonite/kv"
	"github.com/hessonite/kv/kvtable"
)

type (
	Student    struct{ ID, Name string }
	Course     struct{ ID, Title string }
	Enrollment struct{ Student, Course string }
)

var (
	students    = kvtable.New("students", func(s Student) kvtable.Key { return kvtable.K(s.ID) })
	courses     = kvtable.New("courses", func(c Course) kvtable.Key { return kvtable.K(c.ID) })
	enrollments = kvtable.New("enrollments", func(e Enrollment) kvtable.Key {
		return kvtable.K(e.Student, e.Course)
	})
	byStudent = kvtable.Refer(enrollments, "student", students,
		func(e Enrollment) kvtable.Key { return kvtable.K(e.Student) }, kvtable.Cascade)
	byCourse = kvtable.Refer(enrollments, "course", courses,
		func(e Enrollment) kvtable.Key { return kvtable.K(e.Course) }, kvtable.Cascade)
)

// Enroll fails with kvtable.ErrDangling if the student or the course does not exist.
func Enroll(tx *kv.Tx, student, course string) error {
	return enrollments.Put(tx, Enrollment{student, course})
}

// CoursesOf returns the enrollments of a student.
func CoursesOf(r kv.Reader, student string) ([]Enrollment, error) {
	return kv.Collect(byStudent.All(r, kvtable.Query{Prefix: kvtable.K(student)}))
}

// StudentsOf returns the enrollments of a course.
func StudentsOf(r kv.Reader, course string) ([]Enrollment, error) {
	return kv.Collect(byCourse.All(r, kvtable.Query{Prefix: kvtable.K(course)}))
}
