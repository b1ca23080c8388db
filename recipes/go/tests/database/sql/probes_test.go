// Model-labelled probes for backports of database/sql.

package sql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"testing"
	"time"
)

// Cancelling a query does not close the driver's rows while Scan reads their memory.
func TestCVE_2025_47907(t *testing.T) {
	for _, method := range []string{"Rows.Scan", "Row.Scan"} {
		source := newRows([]byte("mine"))
		db := sql.OpenDB(connection{source})
		ctx, cancel := context.WithCancel(context.Background())
		var got string
		target := scanner(func(value any) error {
			cancel()
			// A fixed library cannot close the rows here, however long the wait is.
			select {
			case <-source.closed:
			case <-time.After(600 * time.Millisecond):
			}
			got = string(value.([]byte))
			return nil
		})
		finishes(t, method, func() error {
			if method == "Row.Scan" {
				if err := db.QueryRowContext(ctx, "").Scan(target); !errors.Is(err, context.Canceled) {
					return err
				}
				return nil
			}
			rows, err := first(ctx, db)
			if err == nil {
				if err = rows.Scan(target); err == nil {
					<-source.closed
				}
			}
			return err
		})
		if got != "mine" {
			t.Errorf("%s read %q from memory that the driver had reused", method, got)
		}
	}

	// Scan must not wait for its own lock, nor keep it after an error.
	finishes(t, "a cursor", func() error {
		rows, err := first(context.Background(), sql.OpenDB(connection{newRows(newRows([]byte("mine")))}))
		if err != nil {
			return err
		}
		var cursor sql.Rows
		return errors.Join(rows.Scan(&cursor), rows.Close())
	})
	finishes(t, "RawBytes", func() error {
		rows, err := first(context.Background(), sql.OpenDB(connection{newRows([]byte("mine"))}))
		if err != nil {
			return err
		}
		var raw sql.RawBytes
		if rows.Scan(&raw, &raw) == nil {
			return errors.New("two targets for one column were accepted")
		}
		if err := rows.Scan(&raw); err != nil || string(raw) != "mine" {
			return errors.Join(errors.New("wrong value"), err)
		}
		return rows.Close()
	})
}

func first(ctx context.Context, db *sql.DB) (*sql.Rows, error) {
	rows, err := db.QueryContext(ctx, "")
	if err == nil && !rows.Next() {
		err = errors.New("no row")
	}
	return rows, err
}

func finishes(t *testing.T, name string, f func() error) {
	t.Helper()
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	case <-time.After(8 * time.Second):
		t.Fatalf("%s: deadlock", name)
	}
}

type scanner func(any) error

func (s scanner) Scan(value any) error { return s(value) }

// connection is a driver that answers one query.
type connection struct{ rows *reusedRows }

func (c connection) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (c connection) Open(string) (driver.Conn, error)             { return c, nil }
func (c connection) Driver() driver.Driver                        { return c }
func (connection) Prepare(string) (driver.Stmt, error)            { return nil, errors.ErrUnsupported }
func (connection) Begin() (driver.Tx, error)                      { return nil, errors.ErrUnsupported }
func (connection) Close() error                                   { return nil }

func (c connection) QueryContext(context.Context, string, []driver.NamedValue) (driver.Rows, error) {
	return c.rows, nil
}

// reusedRows overwrites its value on Close, as the next query of a connection would.
type reusedRows struct {
	value  driver.Value
	closed chan struct{}
}

func newRows(value driver.Value) *reusedRows { return &reusedRows{value, make(chan struct{})} }

func (*reusedRows) Columns() []string { return []string{"value"} }

func (r *reusedRows) Next(row []driver.Value) error {
	row[0] = r.value
	return nil
}

func (r *reusedRows) Close() error {
	if buffer, ok := r.value.([]byte); ok {
		copy(buffer, "else")
	}
	close(r.closed)
	return nil
}
