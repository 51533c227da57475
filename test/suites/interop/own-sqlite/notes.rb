require "active_record"

ActiveRecord::Base.establish_connection(adapter: "sqlite3", database: "app.db", timeout: 5000)
ActiveRecord::Migration.verbose = false
ActiveRecord::Schema.define do
  create_table(:notes) { |table| table.string :body }
  rename_column :notes, :body, :text
  add_index :notes, :text
end

class Note < ActiveRecord::Base; end

Note.transaction do
  Note.create!(text: "kept")
  Note.transaction(requires_new: true) do
    Note.create!(text: "undone")
    raise ActiveRecord::Rollback
  end
end
print Note.pluck(:text).join
