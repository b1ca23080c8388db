package main

import "github.com/nyaruka/phonenumbers"

func use() any {
	plain, linked := must(phonenumbers.Parse("(202) 555-0143", "US")), must(phonenumbers.Parse("tel:555-0143;phone-context=+1-202", "US"))
	return []string{phonenumbers.Format(plain, phonenumbers.E164), phonenumbers.Format(linked, phonenumbers.INTERNATIONAL)}
}

func parses(number string) bool { return succeeds(phonenumbers.Parse(number, "US")) }

var probes = attacks{
	"empty-context":   func() bool { return parses("tel:2025550143;phone-context=") },
	"invalid-context": func() bool { return parses("tel:2025550143;phone-context=a{b}") },
	"later-parameter": func() bool { return parses("tel:x;phone-context=+1;a=b") },
	"later-prefix":    func() bool { return parses("2025550143;phone-context=tel:") },
}
