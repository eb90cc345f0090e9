create table if not exists orders (id serial);
create table if not exists migrations (id serial);
insert into migrations default values;
