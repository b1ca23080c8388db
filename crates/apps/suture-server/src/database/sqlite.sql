-- The tables of a fleet in SQLite.

create table fleet (holder text, epoch integer not null, checkpoint text) strict;
create table log (number integer primary key, entry blob not null) strict;
create table item (key blob primary key, value blob not null) strict;
insert into fleet (epoch) values (0);
pragma user_version = 1;
