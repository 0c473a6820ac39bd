package cron

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// What other schedulers write. No pattern decides whether an expression works, only how its fault is explained.
var (
	amazonCall = regexp.MustCompile(`(?i)^(cron|rate|at) ?\(`)
	onCalendar = regexp.MustCompile(`(?i)^OnCalendar=|^[^/]*(\d|\*):[\d*]|^\*-[\d*]+-|\.\.|` +
		`^(minutely|hourly|daily|weekly|monthly|quarterly|yearly|annually)$`)
	cronField = regexp.MustCompile(`(?i)^([\d*?,/#~()LWH-]|sun|mon|tue|wed|thu|fri|sat|` +
		`jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)+$`)
	year       = regexp.MustCompile(`^(19|2\d)\d\d`)
	hashed     = regexp.MustCompile(`(^|[ ,])H($|[ ,/(])`)
	lastDay    = regexp.MustCompile(`(?i)(^|[ ,])(\d|[a-z]{3})?L(W|-\d+)?($|[ ,])`)
	workingDay = regexp.MustCompile(`(?i)\dW($|[ ,])`)
	dayNumber  = regexp.MustCompile(`(^|[,-])[1-7]`)
	dayZero    = regexp.MustCompile(`(^|,)0`)
	timeOfDay  = regexp.MustCompile(`^\d+ (1?\d|0\d|2[0-3]) \* `)
)

const (
	nameDays   = "write the days of the week as names, such as mon, because it counts them from Sunday as 1"
	pickInJob  = "tick on all days that may be meant, and let the job choose"
	amazonForm = "this is Amazon EventBridge's form, whose sixth field is the year; leave that out, and " + nameDays
)

// explain replaces the parser's complaint about an expression, if that is of another dialect.
func explain(fields []string, complaint error) error {
	text, n := strings.Join(fields, " "), len(fields)
	notCron := func(field string) bool { return !cronField.MatchString(field) }
	words := slices.IndexFunc(fields, notCron)
	switch {
	case n == 0 || fields[0] == "@every" || strings.Contains(fields[0], "TZ="):
		return complaint
	case strings.ContainsAny(text[:1], `"'`):
		return errors.New("the quotes are no part of an expression")
	case amazonCall.MatchString(text):
		return errors.New(`cron(…), rate(…) and at(…) are Amazon EventBridge's; give five fields without the year, ` +
			`such as "0 3 * * *", or an interval, such as "@every 5m"`)
	case fields[0] == "@reboot":
		return errors.New("a crontab's @reboot names no time, and a schedule belongs to no machine")
	case fields[0][0] == '@' && n > 1:
		return crontabLine(fields[1])
	case words >= 5 && (n > 6 || !isWord(fields[words])):
		return crontabLine(fields[words])
	case onCalendar.MatchString(text) && !strings.EqualFold(fields[0], "every"):
		return errors.New(`this is systemd's OnCalendar; write "Mon..Fri 09:30" as "30 9 * * mon-fri", ` +
			`and "daily" as "@daily"`)
	case strings.EqualFold(fields[0], "every"):
		return errors.New(`this is App Engine's form; write "@every 5m", or five fields such as "0 3 * * *"`)
	case words >= 0:
		return complaint
	case n == 7:
		return errors.New("this is Quartz's form, whose seventh field is the year; leave that out, and " + nameDays)
	case hasYear(fields):
		return errors.New(amazonForm)
	case hashed.MatchString(text):
		return errors.New("the H is Jenkins' way to spread the load; choose a number instead")
	case strings.Contains(text, "~"):
		return errors.New("~ is OpenBSD's random time; choose a number instead")
	case lastDay.MatchString(text):
		return errors.New("there is no last day like Quartz's L; " + pickInJob + ", such as 28-31")
	case workingDay.MatchString(text):
		return errors.New("there is no nearest working day like Quartz's W; " + pickInJob)
	case strings.Contains(text, "#"):
		return errors.New("there is no weekday of one week in the month like Quartz's #; " + pickInJob)
	}
	return complaint
}

// isWord reports whether a sixth field may as well be a misspelt day as a command.
func isWord(field string) bool { return !strings.ContainsAny(field, "/.") }

func crontabLine(command string) error {
	return fmt.Errorf("this is a crontab's line, which goes on with %.40q; give only its times, "+
		"and have ayder queue work run the command", command)
}

// hasYear recognises six fields that begin with the minute. Amazon demands a "?" for one of the days, which then stands
// where the hour or the month would be.
func hasYear(fields []string) bool {
	return len(fields) == 6 && (fields[2] == "?" || fields[4] == "?" || year.MatchString(fields[5]))
}

// Foreign refuses an expression that Parse accepts, but reads as its author cannot have meant it. Parse is not as
// strict, because such schedules are stored, and go on ticking.
func Foreign(expression string) error {
	if hasYear(strings.Fields(expression)) {
		return errors.New("cron: " + amazonForm)
	}
	return nil
}

// Ambiguity says how an expression is read, if another scheduler would read it differently.
func Ambiguity(expression string) string {
	switch fields := strings.Fields(expression); {
	case Foreign(expression) != nil:
		return "its first field is read as the second, so it does not tick as meant: " + amazonForm
	case len(fields) < 5:
	case slices.Contains(fields[:len(fields)-3], "?") || fields[len(fields)-2] == "?":
		return `"?" is read as "*", not as the time of the start`
	case len(fields) == 5:
	case fields[3] == "?" && dayNumber.MatchString(fields[5]) && !dayZero.MatchString(fields[5]):
		return "day 1 of the week is read as Monday, but is Sunday for Quartz; names such as mon leave no doubt"
	case fields[5] == "*" && timeOfDay.MatchString(strings.Join(fields, " ")):
		return "the first of six fields is read as the second, so it ticks every hour; " +
			"if the last is meant as the year, leave it out"
	}
	return ""
}
