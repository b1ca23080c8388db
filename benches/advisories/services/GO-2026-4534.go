package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"net/http"
	"strings"

	fiber "github.com/gofiber/fiber/v3"
)

var address = listening(func(address string) error {
	app := fiber.New()
	app.Get("/", func(c fiber.Ctx) error { return c.SendString(c.Redirect().Message("k").Value) })
	return app.Listen(address, fiber.ListenConfig{DisableStartupMessage: true})
})

func flash(cookie string) string {
	request := must(http.NewRequest("GET", "http://"+address, nil))
	request.Header.Set("Cookie", fmt.Sprintf("fiber_flash=%x", cookie))
	response := must(http.DefaultClient.Do(request))
	defer response.Body.Close()
	return string(must(io.ReadAll(response.Body)))
}

// messages returns a list in MessagePack. Its first message has this many fields, and the others are empty.
func messages(count uint16, fields byte, value string) string {
	head := append(binary.BigEndian.AppendUint16([]byte{0xdc}, count), 0xde, 0, fields)
	return string(head) + strings.Repeat("\xa3key\xa1k", int(fields)-1) + "\xa5value\xa1" + value + strings.Repeat("\x80", int(count)-1)
}

func use() any { return []string{flash(messages(1, 2, "a")), flash(messages(256, 32, "b"))} }

var probes = attacks{
	"fields":   func() bool { return flash(messages(1, 33, "x")) == "x" },
	"messages": func() bool { return flash(messages(257, 2, "y")) == "y" },
	"size":     func() bool { return allocates(100, func() { flash("\xdd\x00\x40\x00\x00") }) },
}
