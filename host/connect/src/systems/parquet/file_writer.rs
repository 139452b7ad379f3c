//! Encodes rows as a Parquet file, in memory.

use std::{mem, sync::Arc};

use bytes::Bytes;
use parquet::{
    basic::Compression,
    column::writer::ColumnWriter,
    data_type::{ByteArray, FixedLenByteArray},
    errors::ParquetError,
    file::{properties::WriterProperties, writer::SerializedFileWriter},
};

use super::{
    column_type::Cell,
    schema::{DATA, Schema},
};

/// The most bytes of rows that wait to be compressed.
const ROW_GROUP_BYTES_MAX: usize = 16 << 20;

/// A file that gets rows.
pub struct FileWriter {
    file: SerializedFileWriter<Vec<u8>>,
    /// The next row group.
    columns: Vec<ColumnBuffer>,
    buffered_bytes: usize,
    size_max: usize,
    rows: u64,
}

/// A complete file.
pub struct ParquetFile {
    pub contents: Bytes,
    pub rows: u64,
}

/// The values of one column. Only the list for the column's physical type is used.
#[derive(Default)]
struct ColumnBuffer {
    /// Parquet's definition levels: 0 for a null, 1 for a value.
    levels: Vec<i16>,
    booleans: Vec<bool>,
    int32s: Vec<i32>,
    int64s: Vec<i64>,
    doubles: Vec<f64>,
    /// All byte arrays, and the length of each.
    bytes: Vec<u8>,
    lengths: Vec<usize>,
}

impl FileWriter {
    pub fn new(schema: &Schema, size_max: usize) -> Result<Self, ParquetError> {
        let properties = WriterProperties::builder()
            .set_compression(Compression::SNAPPY)
            // The data of two events is seldom equal.
            .set_column_dictionary_enabled(DATA.into(), false);
        let schema = Arc::new(schema.parquet_type()?);
        Ok(Self {
            columns: schema.get_fields().iter().map(|_| ColumnBuffer::default()).collect(),
            file: SerializedFileWriter::new(Vec::new(), schema, Arc::new(properties.build()))?,
            buffered_bytes: 0,
            size_max,
            rows: 0,
        })
    }

    pub fn push(&mut self, row: &[Cell<'_>]) -> Result<(), ParquetError> {
        assert_eq!(row.len(), self.columns.len(), "a row has a cell for each column");
        for (column, cell) in self.columns.iter_mut().zip(row) {
            self.buffered_bytes += column.push(cell);
        }
        self.rows += 1;
        if self.buffered_bytes >= self.size_max.min(ROW_GROUP_BYTES_MAX) {
            self.write_row_group()?;
        }
        Ok(())
    }

    pub fn is_full(&self) -> bool {
        self.rows > 0 && self.file.bytes_written() >= self.size_max
    }

    /// Returns `None` if there is no row.
    pub fn finish(mut self) -> Result<Option<ParquetFile>, ParquetError> {
        if self.rows == 0 {
            return Ok(None);
        }
        if self.buffered_bytes > 0 {
            self.write_row_group()?;
        }
        Ok(Some(ParquetFile { contents: self.file.into_inner()?.into(), rows: self.rows }))
    }

    fn write_row_group(&mut self) -> Result<(), ParquetError> {
        let mut row_group = self.file.next_row_group()?;
        for buffer in &mut self.columns {
            let mut column = row_group.next_column()?.expect("each buffer has a column");
            mem::take(buffer).write(column.untyped())?;
            column.close()?;
        }
        row_group.close()?;
        self.buffered_bytes = 0;
        Ok(())
    }
}

impl ColumnBuffer {
    /// Returns the bytes that the cell takes.
    fn push(&mut self, cell: &Cell<'_>) -> usize {
        fn append<T>(values: &mut Vec<T>, value: T) -> usize {
            values.push(value);
            size_of::<T>()
        }
        let value_bytes = match cell {
            Cell::Null => return append(&mut self.levels, 0),
            Cell::Boolean(value) => append(&mut self.booleans, *value),
            Cell::Int32(value) => append(&mut self.int32s, *value),
            Cell::Int64(value) => append(&mut self.int64s, *value),
            Cell::Double(value) => append(&mut self.doubles, *value),
            Cell::Decimal(value) => self.push_bytes(&value.to_be_bytes()),
            Cell::Text(value) => self.push_bytes(value.as_bytes()),
            Cell::Binary(value) => self.push_bytes(value),
        };
        value_bytes + append(&mut self.levels, 1)
    }

    fn push_bytes(&mut self, value: &[u8]) -> usize {
        self.bytes.extend_from_slice(value);
        self.lengths.push(value.len());
        value.len() + size_of::<usize>()
    }

    fn write(self, column: &mut ColumnWriter<'_>) -> Result<usize, ParquetError> {
        let (levels, mut bytes) = (Some(self.levels.as_slice()), Bytes::from(self.bytes));
        let arrays = self.lengths.iter().map(|&length| ByteArray::from(bytes.split_to(length)));
        match column {
            ColumnWriter::BoolColumnWriter(c) => c.write_batch(&self.booleans, levels, None),
            ColumnWriter::Int32ColumnWriter(c) => c.write_batch(&self.int32s, levels, None),
            ColumnWriter::Int64ColumnWriter(c) => c.write_batch(&self.int64s, levels, None),
            ColumnWriter::DoubleColumnWriter(c) => c.write_batch(&self.doubles, levels, None),
            ColumnWriter::ByteArrayColumnWriter(c) => {
                c.write_batch(&arrays.collect::<Vec<_>>(), levels, None)
            }
            ColumnWriter::FixedLenByteArrayColumnWriter(c) => c.write_batch(
                &arrays.map(FixedLenByteArray::from).collect::<Vec<_>>(),
                levels,
                None,
            ),
            ColumnWriter::Int96ColumnWriter(_) | ColumnWriter::FloatColumnWriter(_) => {
                unreachable!("no column has this type")
            }
        }
    }
}
